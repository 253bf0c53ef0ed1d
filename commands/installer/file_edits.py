"""Records and applies the edits that an upgrade makes to the configuration files that `barnabas init` generated.

Edits are recorded key by key, so that a rollback keeps the changes that users made after the upgrade.
"""

from __future__ import annotations

import stat
from collections.abc import Mapping
from pathlib import Path

from commands.installer.rules import FileEdit
from commands.setup.default_changes import read_header, set_header, update_header
from commands.setup.file_changes import edit_settings, encode_settings, read_settings
from commands.setup.installation import write_file
from config.property_file import read_text


def record_edit(file: Path, values: Mapping[str, str | None]) -> FileEdit:
    present = read_settings(file)
    text = read_text(file)
    old = {key: present.get(key) for key in values}
    return FileEdit(str(file), old, dict(values), read_header(text), read_header(update_header(text)))


def apply_edit(edit: FileEdit) -> None:
    """Applies an upgrade's edit to its file, keeping the file's owner and mode. Applying it again changes nothing."""
    file = Path(edit.file)
    if not file.exists():
        return
    text = edit_settings(file, edit.select_changes(read_settings(file)))
    if read_header(text) == edit.old_header:
        text = set_header(text, edit.new_header)
    if text != read_text(file):
        status = file.stat()
        owner = (status.st_uid, status.st_gid)
        write_file(file.resolve(), encode_settings(file, text), stat.S_IMODE(status.st_mode), owner)
