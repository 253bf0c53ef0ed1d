"""The image without Docker: a root of its own, made by the last stage of the Dockerfile, for one container or several.

A script runs as root in namespaces of its own, with a loopback network that nobody shares, and calls

    image COMMAND...        the container's entry point with a command; the variables are those of `env`
    begin LOG COMMAND...    the same in the background, and waits until the node is ready or gone
    stop                    ends what was begun last, and waits for it
    volume FOLDER OWNER     mounts an empty folder there, as a named volume would be

The container's root is the current folder of the script; `user` is who the container runs as.

Packages are not installed: their files come from the host. Files live in memory and are gone afterwards.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys

from tests.support.needs import needs_linux, needs_tool
from tests.support.node import ROOT

_ENTER = """
set -e
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
ip link set lo up
top=$(mktemp -d)
mount -t tmpfs tmpfs "$top"
root=$top/root
mkdir "$top/upper" "$top/work" "$root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$top/upper,workdir=$top/work" "$root"
cd "$root"
mount -t proc proc proc
mount --rbind /dev dev
mount -t tmpfs tmpfs tmp
chmod 1777 tmp
for folder in "$CLONE" "$VENV" "$PYTHON_HOME"; do
    # The overlay has all folders of the root's own file system, except those below the new /tmp. A system's Python is
    # in /usr, where the image writes, and must not be mounted read-only.
    if [ "$(stat -c %m "$folder")" != / ] || [ ! -d ".$folder" ]; then
        mkdir -p ".$folder"
        mount --bind -o ro "$folder" ".$folder"
    fi
    while [ "$folder" != / ]; do folder=$(dirname "$folder"); [ ! -w ".$folder" ] || chmod a+x ".$folder"; done
done
printf 'root:x:0:0::/root:/bin/sh\\n' > etc/passwd
printf 'root:x:0:\\n' > etc/group
# In a container, this file is a mount, which the overlay lacks.
printf '127.0.0.1 localhost\\n::1 localhost\\n' > etc/hosts
: > etc/shadow
: > etc/gshadow
rm -rf opt/barnabas
"""


def image_script(script: str, *, timeout_s: float = 280) -> str:
    """Returns the script's output, including standard error. Fails the test if the script fails."""
    needs_linux("images are for Linux")
    can_unshare = os.geteuid() == 0 and subprocess.run(["unshare", "-mn", "true"], capture_output=True).returncode == 0
    needs_tool(can_unshare, "root, and leave to make namespaces")
    done = subprocess.run(
        ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--net", "--uts", "bash", "-c", _program(script)],
        env={"CLONE": str(ROOT), "VENV": sys.prefix, "PYTHON_HOME": sys.base_prefix},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=timeout_s,
        check=False,
    )
    assert done.returncode == 0, done.stdout
    return done.stdout


def _program(script: str) -> str:
    steps, environment, folder, entry_point = _last_stage()
    return "\n".join(
        [
            _ENTER,
            *steps,
            f"environment=({shlex.join(environment)})",
            "env=() user=1000:1000",
            "enter() {",
            f'  exec chroot --userspec "$user" . env -i "${{environment[@]}}" "${{env[@]}}" '
            f'sh -c \'cd "$0" && exec "$@"\' {folder} {shlex.join(entry_point)} "$@"',
            "}",
            'image() { (enter "$@"); }',
            "begin() {",
            '  log=$1; shift; rm -f "$log"; touch "$log"; enter "$@" > "$log" 2>&1 & pid=$!',
            "  for _ in {1..1200}; do",
            '    ! grep -q "Server started" "$log" || return 0',
            "    kill -0 $pid 2> /dev/null || break",
            "    sleep 0.1",
            "  done",
            '  cat "$log"; return 1',
            "}",
            'stop() { kill $pid; wait $pid || { cat "$log"; return 1; }; }',
            'volume() { mkdir -p ".$1"; mount -t tmpfs -o "mode=${3-775}" tmpfs ".$1"; chown "$2" ".$1"; }',
            "hostname container",
            script,
        ]
    )


def _last_stage() -> tuple[list[str], list[str], str, list[str]]:
    """Returns shell commands that replay the Dockerfile, and its variables, working directory and entry point."""
    text = (ROOT / "Dockerfile").read_text().rpartition("\nFROM ")[2]
    steps, environment, folder, entry_point = [], [], "/", []
    for line in re.sub(r"\\\n", "", text).splitlines():
        word, _, rest = line.partition(" ")
        match word:
            case "RUN" if "apt-get" not in rest:
                steps.append(f"chroot . sh -c {shlex.quote(rest)}")
            case "COPY" if rest.startswith("--from"):
                steps.append('mkdir -p opt/barnabas/bin && ln -s "$VENV"/bin/* opt/barnabas/bin/')
            case "COPY":
                *sources, target = rest.split()
                for source in sources:
                    contents = "/." if (ROOT / source).is_dir() else ""
                    steps.append(f'mkdir -p .{target} && cp -r "$CLONE"/{source}{contents} .{target}')
            case "ENV":
                environment += [each.replace("$PATH", "/usr/sbin:/usr/bin:/sbin:/bin") for each in rest.split()]
            case "WORKDIR":
                folder = rest
            case "ENTRYPOINT":
                entry_point = json.loads(rest)
    return steps, environment, folder, entry_point
