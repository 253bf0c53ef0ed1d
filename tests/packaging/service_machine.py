"""A machine with systemd, as a directory. Its shell runs the manual's commands with real pip and the real unit file."""

import configparser
import getpass
import os
import re
import sys

from protocol.extensions.files import RUN_STATE
from tests.packaging.programs import run
from tests.support.launcher import ServerProcess

SYSTEM_PATH = re.compile(r"(?<![\w.])/(?=(opt|etc|var|usr/local)/)")


class ServiceMachine(ServerProcess):
    """The test stands in for systemctl, and the current user for root and for the service's user."""

    def __init__(self, directory, localize):
        super().__init__(directory)
        self._localize = localize
        self._users = set()
        for folder in ("usr/local/bin", "etc/systemd/system", "tmp"):
            (directory / folder).mkdir(parents=True)

    def relocate(self, text):
        return self._localize(SYSTEM_PATH.sub(f"{self.directory}/", text))

    def follow(self, recipe, clone):
        """Fails at the first command that fails, or that changes the installation of a running node."""
        variables = {"PATH": f"{self.directory}/usr/local/bin:{os.environ['PATH']}", "TMPDIR": self.directory / "tmp"}
        output = ""
        for written in self.relocate(recipe).splitlines():
            line = re.sub(r"^ *(sudo (-u barnabas )?)?|( &&)?( +#.*)?$", "", written)
            if line.startswith("useradd"):
                self._users.add(line.split()[-1])
            elif line.startswith("systemctl"):
                {"enable": self._start_unit, "start": self._start_unit, "stop": self.stop}[line.split()[1]]()
            elif assignment := re.fullmatch(r"(\w+)=(.*)", line):
                variables[assignment[1]] = run("sh", "-c", f"printf %s {assignment[2]}", **variables)
            else:
                line = line.replace("-o barnabas", f"-o {getpass.getuser()}").replace("python3", sys.executable)
                before = self.installed_files()
                output += run("sh", "-c", line, cwd=clone, **variables)
                assert self.process is None or self.installed_files() == before, written
        return output

    def installed_files(self):
        return {path: path.stat().st_ctime_ns for path in self.directory.glob("opt/**/barnabas/_app/**/*.py")}

    def _start_unit(self):
        unit = configparser.ConfigParser()
        unit.read_string(self.relocate((self.directory / "etc/systemd/system/barnabas.service").read_text()))
        service = unit["Service"]
        assert service["User"] in self._users
        self.checkout = service["WorkingDirectory"]
        script = f"umask {service['UMask']} && exec {service['ExecStart']}"
        self.spawn({"KAFKA_METRICS_PORT": "-1"}, command=["sh", "-c", script])
        self.await_ready()
        data = self.directory / "var/lib" / service["StateDirectory"]
        assert (data / "meta.properties").exists()
        assert (data / RUN_STATE).stat().st_mode & 0o007 == 0
        assert data.stat().st_mode & 0o777 == int(service["StateDirectoryMode"], 8) == 0o750
