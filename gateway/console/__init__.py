"""`barnabas console`: web pages for a cluster's topics, records, groups and nodes.

`login.py` gives each request its `UserContext`. `views/` gathers the template values of each page, `changes/` handles
the forms, and `records/` reads and searches topics. `templates/` and `static/` hold the HTML, CSS and scripts. Pages
are rendered on the server; `static/console.js` refreshes them.

A new page needs a row in `views/table.py`, a template, and a URL in `tests/features/console/tour.py`. A new action
needs a row in `changes/table.py` and a confirmation page. State that must last between requests belongs in
`user_context.py`.
"""
