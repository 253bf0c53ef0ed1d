"""Checks that there is a usable temporary folder. A container with a read-only root file system may have none."""

import tempfile


def problem_with_temporary_folder() -> str | None:
    try:
        tempfile.gettempdir()
    except FileNotFoundError:
        return (
            "This command needs a temporary folder, and can write to none: set TMPDIR, or start the container with "
            "`--tmpfs /tmp`"
        )
    return None
