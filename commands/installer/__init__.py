"""Installs, upgrades and removes the server package. `ops/release/package.py` builds that package: a shell script,
followed by an archive.

Start with `rules.py`, which decides the steps of an upgrade or a rollback, and `switch.py`, which runs them.

The package contains conda-forge's Python and Barnabas's wheel, so that an upgrade of the Linux distribution cannot
break the node. Releases are installed side by side, and one link selects the current one.

- micromamba builds the runtime, and `tar` unpacks it. We wrote the package's shell script ourselves, because it must
  check glibc and the free space first, and unpack onto the file system of the installation.
- An upgrade runs the code of the new release. A rollback runs the code of the previous release, and so works even if
  the new release is broken. The two may have different Pythons and libraries. The exception is a virtual environment
  from before 0.5.0: it has no installer, so the new release goes back to it.
- The previous release cannot know which newer features make a rollback unsafe. So the new release writes checks for
  those features into the rollback script (`downgrade_checks.py`).
- Links and files change while the old node still runs, and then systemd restarts it. So an interruption never leaves
  the node stopped.
- An upgrade may edit the configuration files that `barnabas init` generated, and records which keys it changes. A
  rollback restores only those keys, and so keeps all later edits.

Other releases depend on the layout in `releases.py`, the fields of `rules.Upgrade`, and the command lines in `main.py`
and `downgrade_checks.py`.
"""
