"""A reader's terminal, in which the manual's addresses lead to the test's own node."""

import os
import re
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.waiting import wait_until

DEADLINE_S = 180


class Shell:
    def __init__(self, folder, replacements, **variables):
        folder.mkdir(exist_ok=True)
        self.folder = folder
        self.replacements = dict(replacements)
        self.environment = {
            **os.environ,
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "XDG_CONFIG_HOME": str(folder / "config"),
            "PYTHONUNBUFFERED": "1",
            "JDK_JAVA_OPTIONS": "-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx256m",
            **variables,
        }

    def adapt(self, text):
        for old, new in self.replacements.items():
            text = text.replace(old, new)
        return text

    def save_files(self, text):
        """Saves each code block whose first line is a comment with a file's name."""
        for code, name in re.findall(r"^```\w+\n((?:#|//) (\w+\.\w+)\n.*?)^```", text, re.M | re.S):
            (self.folder / name).write_text(self.adapt(code))

    def run(self, script, code=0, deadline_s=DEADLINE_S):
        done = subprocess.run(
            ["bash", "-e", "-o", "pipefail", "-c", self.adapt(script)],
            cwd=self.folder,
            env=self.environment,
            input="",
            capture_output=True,
            text=True,
            timeout=deadline_s,
        )
        assert done.returncode == code, f"{script}\n{done.stdout}{done.stderr}"
        return done

    @contextmanager
    def running(self, line):
        """Starts a program, and yields a function that waits for a condition on its output."""
        log = self.folder / "output"
        command = ["bash", "-c", f"exec {self.adapt(line)}"]
        with (
            log.open("w") as file,
            subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=file, stderr=file) as process,
        ):

            def wait_for(condition):
                with suppress(AssertionError, TimeoutError):
                    wait_until(lambda: process.poll() is not None or condition(log.read_text()), line)
                assert condition(log.read_text()), f"{line}\n{log.read_text()[-1500:]}"

            try:
                yield wait_for
            finally:
                process.kill()

    def expect(self, line, *texts):
        """Runs a program until it has printed one of the texts."""
        with self.running(line) as wait_for:
            wait_for(lambda output: any(self.adapt(text) in output for text in texts))
