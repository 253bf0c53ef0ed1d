"""Installs, upgrades and removes the package for servers, which `ops/release/package.py` builds.

The target of a switch does the work: the new release upgrades, and the previous one goes back. Links and
files change while the old node still runs, and then systemd restarts it. So no interruption leaves the node stopped.

Other releases depend on the layout in `releases.py`, the fields of `rules.Upgrade`, and the command lines in `main.py`
and `downgrade_checks.py`.
"""
