# Every target does its own set-up; `make setup` leaves .venv/bin/barnabas.
PYTHON ?= python3
# Tests wait for nodes and clients half of their time.
WORKERS ?= $(shell expr $$(getconf _NPROCESSORS_ONLN) + 1)
BIN := .venv/bin
# Tests that share what is expensive go to one worker. Python keeps the bytecode of the tests, also where it is told not to
# (PYTHONDONTWRITEBYTECODE, which many containers set): else every worker compiles all of them, each time.
PYTEST := PYTHONDONTWRITEBYTECODE= $(BIN)/pytest -n $(WORKERS) --dist loadgroup
INSTALL := $(BIN)/pip install --quiet --disable-pip-version-check
NATIVE_SOURCES := hatch_build.py tools/build_native.py $(wildcard protocol/records/*.[ch])
PACKAGES := admin barnabas broker client commands config fsck gateway protocol raft schemas storage zookeeper

.PHONY: help setup run cluster check format test long unit conformance conformance-table secured-table tools-table crash sim
.PHONY: kafka-tests bench stalls soak soak-secured soak-transactions ecosystem kerberos bridge docs wheel wheels compose-test
.PHONY: bench-groups churn directories zookeeper discovery pythons fuzz

help:
	@echo "make run          a node on 127.0.0.1:9092, data in ./data; installs into .venv what that needs, and no more"
	@echo "make setup        a virtual environment in .venv with everything, barnabas and the tools for development"
	@echo "make cluster      three nodes that are one cluster, brokers on 127.0.0.1:9092 to 9094, data in ./data-cluster"
	@echo "make check        lint, format, types, import rules"
	@echo "make format       let the formatter rewrite what it would complain about"
	@echo "make test         all tests but the long ones; those that need Java, kcat or Prometheus say so where it is missing"
	@echo "make unit         the fast tests only"
	@echo "make pythons      unit tests and a node with TLS on each Python that is found, and with the oldest libraries that"
	@echo "                  are allowed; PYTHONS='python3.12 /opt/conda/bin/python' for others"
	@echo "make long         the slow tests that make test leaves out (need Java, Maven and Chromium; an hour)"
	@echo "make conformance  compare with Apache Kafka (needs Java and Maven)"
	@echo "make conformance-table   write down what is compared in tests/conformance/compared.md (after a change of cases)"
	@echo "make secured-table   write down who is served what in tests/conformance/secured/secured.md, likewise"
	@echo "make tools-table  have Kafka's own tools ask both; writes tests/tools/*.md (needs Java and Maven)"
	@echo "make directories  open what Apache Kafka 3.3 to 4.4 wrote, stopped and killed, with checkpoints and without, and"
	@echo "                  compact logs by turns (needs Java and Maven; half an hour)"
	@echo "make crash        kill and break nodes under load"
	@echo "make sim          clusters in virtual time under drawn faults: a fixed set, then random seeds for SECONDS=300"
	@echo "make fuzz         damaged requests and batches for the compiled helper, under sanitizers, for SECONDS=300 (needs gcc)"
	@echo "make kafka-tests  run Apache Kafka's own tests here; writes tests/kafka_suite/outcomes.md (needs Java and"
	@echo "                  Maven; hours)"
	@echo "make bench        side by side with Apache Kafka; writes bench/RESULTS.md (needs Java and Maven; 80 minutes)."
	@echo "                  BENCH='--rows lz4' for some rows, BENCH=--resume to go on with a run that was broken off"
	@echo "make bench-groups 1,000 members of a consumer group, beside Apache Kafka (needs Java and Maven; 8 minutes)"
	@echo "make churn        an hour of clients, groups and topics that come and go; fails if the node leaks memory or files"
	@echo "make stalls       how long clients stand still when nodes die, hang or are cut off, beside Apache Kafka; writes"
	@echo "                  bench/STALLS.md (needs Java, Maven and root; 40 minutes). STALLS='--rows kill' for some rows,"
	@echo "                  STALLS='--resume --minutes 5' to gather them part by part"
	@echo "make soak         kill real nodes under load, KILLS=200 times"
	@echo "make soak-secured the same with TLS, users, rights and quotas, while certificates are renewed and strangers try to"
	@echo "                  get in"
	@echo "make soak-transactions   kill nodes and clients at every step of transactions, KILLS=200 times (needs Java)"
	@echo "make ecosystem    Kafka Streams, Kafka Connect and Flink at work, exactly once, while they and the nodes are killed"
	@echo "                  (needs Java and Maven; an hour). ECOSYSTEM='--kills 100 --seed 7 --only flink' for others"
	@echo "make kerberos     log in with tickets of a KDC of its own (needs MIT Kerberos with its headers, and Java)"
	@echo "make zookeeper    take clusters of Apache Kafka out of ZooKeeper, and give them back (needs Java and Maven; ten"
	@echo "                  minutes)"
	@echo "make discovery    nodes that find one another in ZooKeeper, with lost disks and sessions (needs Java and Maven; ten"
	@echo "                  minutes). DOUBLE_STARTS=10 for fewer races"
	@echo "make bridge       Kafka's tools of 2.8 and a client like CMAK, by way of ZooKeeper (needs Java and Maven; a minute)"
	@echo "make docs         write what is generated: pages in docs/ and tests/, config/attributes.py"
	@echo "make wheel        a wheel in dist/, for this machine"
	@echo "make wheels       wheels for Linux on x86-64 and arm64, with the compiled helper"
	@echo "make compose-test the image on a real engine: docker-compose.yml with a node killed, compose files for other"
	@echo "                  images, Testcontainers (needs Docker). COMPOSE=files/bitnami for a part, --list for names"

# .venv has two marks: .run for what a node needs, .setup for the tools of development beside it, which are installed by
# the first target that needs them.
.venv/.run: pyproject.toml $(NATIVE_SOURCES)
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' \
		|| { echo "Python 3.11 or later is needed; say which: make PYTHON=python3.12"; exit 1; }
	@$(PYTHON) -m venv .venv 2> /dev/null || { \
		test "$$(id -u)" = 0 && command -v apt-get > /dev/null \
		&& apt-get update -qq && apt-get install -qq -y --no-install-recommends python3-venv > /dev/null \
		&& $(PYTHON) -m venv --clear .venv; } \
		|| { echo "$(PYTHON) cannot make a virtual environment; on Debian: apt install python3-venv"; exit 1; }
	@echo "installing into .venv ..."
	@$(INSTALL) -e .
	@touch $@

.venv/.setup: pyproject.toml $(NATIVE_SOURCES) | .venv/.run
	@echo "installing the tools for development into .venv ..."
	@$(INSTALL) -e '.[dev]'
	@touch $@

# Bytecode as an installed package has it: without, every start compiles all sources where Python may not keep it
# (PYTHONDONTWRITEBYTECODE, which many containers set). What is up to date is left alone.
COMPILE := $(BIN)/python -m compileall -q $(PACKAGES)

setup: .venv/.setup
	@$(COMPILE)

run: .venv/.run
	@$(COMPILE)
	$(BIN)/barnabas serve

cluster: .venv/.run
	@$(COMPILE)
	$(BIN)/python -m tools.cluster

check: setup
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy
	$(BIN)/mypy --platform darwin --python-version 3.14 --cache-dir .mypy_cache/darwin
	$(BIN)/lint-imports

format: setup
	$(BIN)/ruff check --fix .
	$(BIN)/ruff format .

test: setup
	$(PYTEST)

long: setup
	$(PYTEST) -m long

unit: setup
	$(PYTEST) tests/unit

pythons: setup
	$(BIN)/python -m tests.pythons $(PYTHONS)

conformance: setup
	$(PYTEST) tests/oracle tests/conformance

# What the cases ask and Apache Kafka answers, written down anew: after a case was added or changed.
conformance-table: setup
	$(BIN)/pytest -n 0 tests/conformance --write-inventory --ignore tests/conformance/test_inventory.py
	$(BIN)/python -m tests.conformance.table

secured-table: setup
	$(BIN)/pytest -n 0 tests/conformance/secured --write-secured

# A few of the same commands are in tests/tools.
tools-table: setup
	$(BIN)/python -m tests.tools.table

directories: setup
	$(BIN)/pytest -n 0 -m '' tests/oracle/directories tests/oracle/compaction/test_drawn.py --all-versions --drawn-logs 200

crash: setup
	$(PYTEST) tests/crash

# Whole clusters in virtual time: a fixed set, planted bugs among it, then random seeds for SECONDS.
SECONDS ?= 300
sim: setup
	$(BIN)/python -m tests.simulation --fixed --random $(SECONDS)

fuzz: setup
	$(BIN)/python -m tests.fuzz.compiled --seconds $(SECONDS)

kafka-tests: setup
	$(BIN)/python -m tests.kafka_suite.run --write $(SUITE)

bench: setup
	$(BIN)/python -m bench.run --write $(BENCH)

churn: setup
	$(BIN)/python -m bench.churn $(CHURN)

bench-groups: setup
	$(BIN)/python -m bench.groups

stalls: setup
	$(BIN)/python -m bench.stalls --write $(STALLS)

KILLS ?= 200
soak: setup
	$(BIN)/python -m tests.cluster.soak --kills $(KILLS)

soak-secured: setup
	$(BIN)/python -m tests.cluster.secured_soak --kills $(KILLS)

soak-transactions: setup
	$(BIN)/python -m tests.cluster.transactions.kills --kills $(KILLS)

ecosystem: setup
	$(BIN)/python -m tests.ecosystem $(ECOSYSTEM)

kerberos: setup
	$(BIN)/pip install --quiet -e '.[gssapi]'
	$(BIN)/pytest tests/kerberos/logins.py

zookeeper: setup
	$(BIN)/pip install --quiet -e '.[zookeeper]'
	$(BIN)/pytest -n 0 $(addprefix tests/zookeeper/,test_first_start.py killed.py logins.py migrations.py)

discovery: setup
	$(BIN)/pytest -n 0 tests/zookeeper/discovery.py

bridge: setup
	$(BIN)/pytest -n 0 tests/bridge/bridges.py

docs: setup
	$(BIN)/python -m tools.config_document
	$(BIN)/python -m tools.acl_document
	$(BIN)/python -m tests.conformance.differences
	$(BIN)/python -m tests.kafka_suite.table
	$(BIN)/python -m tests.conformance.table

wheel: setup
	$(BIN)/pip wheel --quiet --no-deps --wheel-dir dist .

# Zig compiles for other processors as well, and for a glibc that is as old as those of our libraries' wheels.
wheels: setup
	@$(INSTALL) ziglang
	zig=$$($(BIN)/python -c 'import pathlib, ziglang; print(pathlib.Path(ziglang.__file__).with_name("zig"))'); \
	for processor in x86_64 aarch64; do \
		CC="'$$zig' cc -s -target $$processor-linux-gnu.2.17" \
			_PYTHON_HOST_PLATFORM=manylinux_2_17_$$processor \
			$(BIN)/pip wheel --quiet --no-deps --wheel-dir dist . \
			&& ls dist/barnabas-*-manylinux_2_17_$$processor.whl || exit 1; \
	done

# PYTHON_IMAGE and PROMETHEUS_IMAGE name other images, where no registry is reached.
compose-test: setup
	$(BIN)/python -m tests.compose $(COMPOSE)
