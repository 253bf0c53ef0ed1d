"""The `barnabas` command line. Start reading at `main.py`.

A new command is a module in `node/` or `client/`. List a module from `node/` in `main.py`, and one from `client/`
in that package's `COMMANDS`. To appear in the help text, the command also needs an entry in `command_groups.py` and an
example in `examples.py`. `add_action` in `arguments.py` defines a command's actions, and `terminal/rows.py`
prints its output.

`connecting/target.py` decides where a command connects and with which credentials, and `connecting/profiles.py` stores
profiles. `secret_files.py` and `setup/environment_file.py` read files with secrets.
"""
