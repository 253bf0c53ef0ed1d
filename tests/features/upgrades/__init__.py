"""Data directories that released versions wrote, kept to see that they open whole.

`COMMIT.tar.xz` holds the data that this commit wrote: `clean/` after a stop, `killed/` after a kill, and in
`expected.json` what clients saw then. `clean-store/` and `killed-store/` have the objects of a tiered topic. When the
files on disk change, one more is made from a checkout of the commit before:

    git worktree add --detach /tmp/before COMMIT
    .venv/bin/python -m tests.features.upgrades.make /tmp/before

`COMMIT-core.tar.xz` (`--core`) has only what every release supports. These archives contain aborted records, which the
full ones up to cf06b05 lack.

From e9c24e5 on, the full archives and the backups have the cluster file that the node applied, in `apply/`. From
327f187 on, the data directories have the console's history (`barnabas-series`).

`audit/` has the history of changes (`barnabas-audit`) in each version of its format.
`users/` has the existing and the deleted users (`barnabas-users.json`) in the same way.

`backups/` has a backup of each format version. `python -m tests.features.upgrades.backup CHECKOUT` adds one.

`encrypted/` has an encrypted backup with its cluster key, for each format of the two. The key protects nothing else.
`python -m tests.features.upgrades.encrypted_backup CHECKOUT NAME` adds one.

`installations/` has a folder of `init --dir` with its backup, a client's settings and a profile. From 327f187 on,
it includes `.applied.key`. Its keys and passwords protect nothing else.
`python -m tests.features.upgrades.installation CHECKOUT` adds one, after `make setup` there.

`tests/unit/commands/installer/layouts.py` keeps the links and records of the package's installer.

`clusters/` has directories of several nodes, with metadata that a bug left behind (`stale_elr.py`), with the files
and tags of recovery and repair (`recovery.py`), with those of `keep-history` and watched groups
(`kept_history.py`), and with a difference between replicas (`stored_difference.py`). One more has a single node, with
tombstones' deadlines and a segment that ends with an empty batch (`expired_tombstones.py`). Another has
both sides of `migrate topics`, with a finished and an unfinished copy (`migrated_copies.py`). From 70ab6ff on, that
includes a stored finish, a protected topic and the audit history.
"""
