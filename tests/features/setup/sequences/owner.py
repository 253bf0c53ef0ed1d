"""The owner of a cluster, who saves the key when a command says so, and follows the remedies that it prints."""

import random
import re
import shutil
import sys
from collections import defaultdict
from itertools import count
from pathlib import Path

from tests.features.setup.sequences.interruption import EXIT_CODE

SAVE_KEY = re.compile(r"Save \S*cluster\.key (again|in place)")
PASS_KEY_ON = re.compile(r"copy the key to each", re.I)
UNCORDON = re.compile(r"is cordoned.* barnabas (config unset broker \d+ \S+)`")
CHANGES_MAX = 14


class Owner:
    def __init__(self, machines, folder, seed, *, interruption_rate=0.25):
        self.machines = machines
        self.folder = folder
        self.random = random.Random(seed)
        self.interruption_rate = interruption_rate
        self.nodes = {}
        """The id of each host that belongs to the cluster."""
        self.is_grown = False
        self.saved_keys = []
        self.keys_to_pass_on = []
        """The hosts whose commands have asked for that."""
        self.backups = {}
        """The saved key for each URL that the cluster has written."""
        self.last_value = None
        self.wanted = {}
        """The owner's last choice of each setting. One is absent if either of two values would be right."""
        self.cordon_remedy = None
        """The command that the last `init` or `join` has named to remove a cordon."""
        self.interruptions = 0
        self.edits = defaultdict(list)
        self._numbers = count(1)

    def log(self, text):
        sys.stdout.write(f"{text}\n")

    def name(self, kind):
        return f"{kind}{next(self._numbers)}"

    def chance(self, probability):
        return self.random.random() < probability

    def choose_host(self):
        return self.random.choice(list(self.nodes))

    def write_file(self, content):
        file = self.folder / self.name("file")
        file.touch(0o600)
        file.write_bytes(content)
        return file

    def create_store(self):
        store = self.folder / self.name("store")
        store.mkdir()
        return f"file://{store}"

    def bring_key(self, host, key, *, over_own=None):
        """Copies a key to the host, and returns the options that name it."""
        if not (self.chance(0.5) if over_own is None else over_own):
            return ["--key", self.write_file(key)]
        self.log(f"# a key is copied over {host.key}")
        host.folder.mkdir(exist_ok=True)
        host.key.write_bytes(key)
        return self.random.choice([[], ["--key", host.key]])

    def move_away(self, folder):
        self.log(f"# {folder} is moved away")
        shutil.rmtree(folder, ignore_errors=True)
        for file in [each for each in self.edits if each.is_relative_to(folder)]:
            del self.edits[file]

    def run_once(self, host, *words, variables=None, changes_max=None):
        words = list(map(str, words))
        code, output = self.machines.run(host, words, variables or {}, changes_max)
        self.log(f"{host.folder.name}$ barnabas {' '.join(words)}\n{output}exit code {code}\n")
        if SAVE_KEY.search(output) or (not self.saved_keys and "Keep a copy of" in output):
            self.saved_keys.append(host.key.read_bytes())
        if PASS_KEY_ON.search(output) and host not in self.keys_to_pass_on:
            self.keys_to_pass_on.append(host)
        if words[0] in ("init", "join"):
            self.cordon_remedy = found[1].split() if (found := UNCORDON.search(output)) else None
        self.interruptions += code == EXIT_CODE
        return code, output

    def run(self, host, *words, variables=None, may_refuse=None):
        """Runs the command until it succeeds, or until it refuses as `may_refuse` allows. Returns which it was."""
        followed = []
        while True:
            changes_max = self.random.randint(1, CHANGES_MAX) if self.chance(self.interruption_rate) else None
            before = host.read_files() if may_refuse else None
            code, output = self.run_once(host, *words, variables=variables, changes_max=changes_max)
            if code == 0:
                return True
            if code == EXIT_CODE:
                continue
            error = output[output.rindex("barnabas: ") :]
            if may_refuse and re.search(may_refuse, error):
                assert host.read_files() == before, "a refused command has changed files"
                return False
            assert error not in followed, f"the remedy leads back to its error: {error}"
            followed.append(error)
            words = self._follow_remedy(host, words, error)

    def join(self, host, *options):
        self.run(host, "join", self.nodes[host], *host.place, *options)

    def _follow_remedy(self, host, words, error):
        """Returns the next command. Of two equal options, the last one counts."""
        running = [each for each in self.nodes if each is not host and self.machines.find_process(each)]
        if "confirm with --yes" in error:
            return [*words, "--yes"]
        if "leave out --key" in error:
            return [each for each in words if each != "--key" and not isinstance(each, Path)]
        if running and re.search(r"[Cc]opy (it|the key) from|as a running node has it", error):
            return [*words, "--key", self.write_file(running[0].key.read_bytes())]
        if running and "--via HOST" in error:
            return [*words, "--via", f"127.0.0.1:{running[0].port}"]
        if re.search(r"move (it|that folder|those folders) away", error):
            self.machines.kill(host)
            for folder in re.findall(rf"{re.escape(str(host.folder))}/(?:data|disk\d+)", error):
                self.move_away(Path(folder))
            return words
        raise AssertionError(f"the command names no remedy: {error}")

    def pass_keys_on(self, *, over_own=None):
        for _ in range(3 * len(self.machines.hosts)):
            if not self.keys_to_pass_on:
                return
            source = self.keys_to_pass_on[0]
            for host in self.random.sample(list(self.nodes), len(self.nodes)):
                if host is not source:
                    self.join(host, *self.bring_key(host, source.key.read_bytes(), over_own=over_own))
            self.keys_to_pass_on.remove(source)
        raise AssertionError("the commands never stop asking for the key to be copied")
