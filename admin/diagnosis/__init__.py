"""What is wrong with a cluster, and why: for `barnabas doctor`, `explain`, `top` and `bundle`.

`snapshot` is all that is known of a cluster at a moment. `gathering` asks for it; `findings` judges it, and knows
nothing else: a snapshot that was written to a file says the same later, and elsewhere.
"""
