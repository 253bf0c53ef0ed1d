"""Checks for a temporary folder, which a container with a read-only root may lack."""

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
