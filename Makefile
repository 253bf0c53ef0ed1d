# Every target does its own set-up; `make setup` leaves .venv/bin/barnabas.
PYTHON ?= $(shell ops/choose-python.sh)
# Tests wait for nodes and clients half of their time.
WORKERS ?= $(shell expr $$(getconf _NPROCESSORS_ONLN) + 1)
BIN := .venv/bin
DIST ?= dist
# Tests that share an expensive fixture go to one worker. PYTHONDONTWRITEBYTECODE, which many containers set, is
# cleared: otherwise every worker would compile all tests on every run.
PYTEST := PYTHONDONTWRITEBYTECODE= $(BIN)/pytest -n $(WORKERS) --dist loadgroup
INSTALL := $(BIN)/pip install --quiet --disable-pip-version-check
NATIVE_SOURCES := hatch_build.py ops/build_native.py $(wildcard protocol/native/*.c)
PACKAGES := admin barnabas broker client commands common config credentials fsck gateway protocol raft restore schemas storage zookeeper

.PHONY: help setup setup-test run cluster check format test test-all long unit conformance conformance-table secured-table tools-table crash sim
.PHONY: kafka-tests bench stalls soak soak-kills soak-secured soak-transactions ecosystem kerberos bridge docs wheel wheels compose-test
.PHONY: bench-backup bench-long-requests bench-operations tiering-kafka bench-tiering
.PHONY: site ci ci-long test-macos lock audit package release publish-containers publish-packages
.PHONY: rehearse ci-rehearse pull-images test-part-unit test-part-features test-part-rest
.PHONY: bench-capacity bench-distance bench-fleet bench-groups churn directories zookeeper discovery pythons oldest-libraries fuzz mutants

help:
	@echo "make run        start a node on 127.0.0.1:9092, with its data in ./data"
	@echo "make cluster    start three nodes on 127.0.0.1:9092 to 9094, a console and a registry, with data in ./data-cluster"
	@echo "make setup      install Barnabas and the development tools into .venv"
	@echo
	@echo "make check      run the linter, the formatter, the type checker and the import contracts"
	@echo "make format     fix what the formatter and the linter can fix"
	@echo "make unit       run the quick unit tests, with all of their cases"
	@echo "make test       run the quick tests, with a sample of their cases; needs only Python (5 to 10 minutes)"
	@echo "make test-all   run all cases, compare with Apache Kafka, and test with a browser and other tools"
	@echo "make long       run the tests that are too slow for every change (hours); SHARDS=NAME runs one part"
	@echo "make sim        simulate clusters under random faults, for SECONDS=300"
	@echo "make bench      compare the speed with Apache Kafka's (up to an hour); make bench-capacity, per core (20 minutes)"
	@echo
	@echo "make docs       regenerate the generated pages, config/attributes.py and the chart's version"
	@echo "make site       build the manual, with a search, into dist/site"
	@echo "make wheel      build a wheel for this machine; make wheels builds them for Linux on x86-64 and arm64"
	@echo "make package    build one file that installs or upgrades a Linux server; needs micromamba"
	@echo "make release    check and build the package, the wheels, the sdist, the image and the chart; it publishes nothing"
	@echo "make rehearse   upload that build to servers on 127.0.0.1, and follow the README from there"
	@echo
	@echo "tests/README.md lists the other targets."

.venv/.created:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 14))' \
		|| { echo "Python 3.14 or later is needed; say which: make PYTHON=python3.14"; exit 1; }
	@$(BIN)/python -m pip --version > /dev/null 2>&1 || $(PYTHON) -m venv .venv 2> /dev/null || { \
		test "$$(id -u)" = 0 && command -v apt-get > /dev/null \
		&& echo "$(PYTHON) cannot make a virtual environment; running: apt-get install python3-venv" \
		&& apt-get update -qq && apt-get install -qq -y --no-install-recommends python3-venv > /dev/null \
		&& $(PYTHON) -m venv --clear .venv; } \
		|| { echo "$(PYTHON) cannot make a virtual environment; on Debian: apt install python3-venv"; exit 1; }
	@touch $@

# Three stamp files record the installations: .run for a node's dependencies, .test for the libraries of `make test`,
# and .setup for all development tools. The first target that needs them installs them.
.venv/.run: pyproject.toml $(NATIVE_SOURCES) | .venv/.created
	@echo "installing into .venv ..."
	@$(INSTALL) -e .
	@touch $@

# uv is several times faster than pip, but ignores pip's configuration. So pip installs if its configuration names an
# index, and if uv fails. Neither compiles the libraries, because the tests import few of their modules.
install_extra = { ! $(BIN)/pip config list | grep -q index && $(INSTALL) uv \
	&& $(BIN)/uv pip install --quiet --python $(BIN)/python --reinstall-package barnabas -e '.[$(1)]'; } \
	|| $(INSTALL) --no-compile -e '.[$(1)]'

.venv/.test: pyproject.toml $(NATIVE_SOURCES) | .venv/.created
	@echo "installing the libraries of the tests into .venv ..."
	@$(call install_extra,test)
	@touch .venv/.run $@

.venv/.setup: pyproject.toml $(NATIVE_SOURCES) | .venv/.run
	@echo "installing the tools for development into .venv ..."
	@$(call install_extra,dev)
	@touch .venv/.test $@

# Compiles bytecode, as an installed package has. Otherwise every start compiles all sources if Python may not cache
# them (PYTHONDONTWRITEBYTECODE, which many containers set). Up-to-date files are skipped.
COMPILE := $(BIN)/python -m compileall -q $(PACKAGES)

setup: .venv/.setup
	@$(COMPILE)

setup-test: .venv/.test
	@$(COMPILE)

ACTIVATE_HINT := echo "To get the command barnabas in another terminal, run: . $(BIN)/activate"

run: .venv/.run
	@$(COMPILE)
	@$(ACTIVATE_HINT)
	$(BIN)/barnabas serve

cluster: .venv/.run
	@$(COMPILE)
	@$(ACTIVATE_HINT)
	$(BIN)/python -m ops.cluster

check: setup
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy
	$(BIN)/mypy --platform darwin --python-version 3.15 --cache-dir .mypy_cache/darwin
	$(BIN)/lint-imports

format: setup
	$(BIN)/ruff check --fix .
	$(BIN)/ruff format .

test: setup-test
	$(PYTEST) -m 'not extended and not long' --sample

TEST_UNMARKED := $(PYTEST) --durations 25 -m 'not extended and not long'
# The extended tests wait for processes even more of their time, so they get one more worker.
TEST_EXTENDED := $(PYTEST) --durations 25 -n $$(($(WORKERS) + 1)) -m 'extended and not long'

# It includes the sample of `make test`.
test-all: setup
	$(TEST_UNMARKED)
	$(TEST_EXTENDED)

# `make test-all` in three parts of about equal length, which CI runs side by side.
test-part-unit: setup
	$(TEST_UNMARKED)
	$(TEST_EXTENDED) tests/unit

test-part-features: setup
	$(TEST_EXTENDED) tests/features

test-part-rest: setup
	$(TEST_EXTENDED) --ignore=tests/unit --ignore=tests/features

# SHARDS='zookeeper docker' selects shards of tests/shards/table.py.
long: setup
	$(INSTALL) -e '.[zookeeper]'
	$(BIN)/python -m tests.shards --workers $(WORKERS) $(SHARDS)

# These three also install the tools that their tests need.
ci:
	.ci/run $(PART)

ci-long:
	.ci/run long $(SHARDS)

test-macos: check unit
	command -v kcat > /dev/null || brew install kcat
	$(BIN)/pytest tests/features/pytest_plugin tests/features/clients tests/features/cluster tests/packaging/test_*.py

unit: setup-test
	$(PYTEST) -m 'not extended and not long' tests/unit

pythons: setup
	$(BIN)/python -m tests.packaging.pythons $(PYTHONS)

oldest-libraries: setup
	$(BIN)/python -m tests.packaging.pythons --only-oldest $(BIN)/python

conformance: setup
	$(PYTEST) -m '' tests/kafka/oracle tests/kafka/conformance

# Records the cases' requests and Apache Kafka's responses again. Run it after adding or changing a case.
conformance-table: setup
	$(BIN)/pytest -n 0 tests/kafka/conformance --write-inventory --ignore tests/kafka/conformance/test_inventory.py
	$(BIN)/python -m tests.kafka.conformance.table

secured-table: setup
	$(BIN)/pytest -n 0 tests/kafka/conformance/secured --write-secured

# A few of the same commands are in tests/kafka/tools.
tools-table: setup
	$(BIN)/python -m tests.kafka.tools.table

directories: setup
	$(BIN)/pytest -n 0 -m '' tests/kafka/oracle/directories tests/kafka/oracle/compaction/test_random_logs.py --all-versions --random-logs 200

crash: setup
	$(PYTEST) -m '' tests/faults/crash

# Whole clusters in virtual time: a fixed set, including planted bugs, then random seeds for SECONDS.
SECONDS ?= 300
sim: setup
	$(BIN)/python -m tests.faults.simulation --fixed --random $(SECONDS)

mutants: setup
	$(BIN)/python -m tests.faults.mutation $(GUARDS)

fuzz: setup
	$(BIN)/python -m tests.faults.fuzz.compiled --seconds $(SECONDS)

kafka-tests: setup
	$(BIN)/python -m tests.kafka.upstream_suite.run --write --jobs $(WORKERS) $(SUITE)

bench: setup
	$(BIN)/python -m bench.run --write $(BENCH)

# The published figures compare two Pythons.
NEWEST_PYTHON ?= python3.15
bench-capacity: setup
	$(NEWEST_PYTHON) -m venv .venv/newest
	.venv/newest/bin/pip install --quiet --disable-pip-version-check -r ops/docker/requirements.txt
	$(BIN)/python -m bench.capacity --write --defaults --python .venv/newest/bin/python $(CAPACITY)

bench-distance: setup
	$(BIN)/python -m bench.distance --write $(DISTANCE)

bench-fleet: setup
	$(BIN)/python -m bench.fleet --write $(FLEET)

bench-operations: setup
	$(BIN)/python -m bench.operations --write $(OPERATIONS)

churn: setup
	$(BIN)/python -m bench.churn $(CHURN)

bench-long-requests: setup
	$(BIN)/python -m bench.long_requests $(LONG_REQUESTS)

bench-groups: setup
	$(BIN)/python -m bench.groups

stalls: setup
	$(BIN)/python -m bench.stalls --write $(STALLS)

soak: setup
	$(BIN)/python -m tests.faults.soak $(SOAK)

KILLS ?= 200
soak-kills: setup
	$(BIN)/python -m tests.features.cluster.soak --kills $(KILLS)

soak-secured: setup
	$(BIN)/python -m tests.features.cluster.secured_soak --kills $(KILLS)

soak-transactions: setup
	$(BIN)/python -m tests.features.cluster.transactions.kills --kills $(KILLS)

ecosystem: setup
	$(BIN)/python -m tests.kafka.ecosystem $(ECOSYSTEM)

tiering-kafka: setup
	$(BIN)/pytest -n 0 -m long tests/features/tiering/test_with_kafka.py

bench-backup: setup
	$(BIN)/python -m bench.backup $(BACKUP)

bench-tiering: setup
	$(BIN)/python -m bench.tiering $(TIERING)

kerberos: setup
	$(BIN)/pip install --quiet -e '.[gssapi]'
	$(BIN)/pytest -m long tests/features/kerberos

zookeeper: setup
	$(BIN)/pip install --quiet -e '.[zookeeper]'
	$(BIN)/pytest -n 0 -m '' tests/features/zookeeper --ignore tests/features/zookeeper/test_discovery.py

discovery: setup
	$(BIN)/pytest -n 0 -m long tests/features/zookeeper/test_discovery.py

bridge: setup
	$(BIN)/pytest -n 0 -m long tests/features/zookeeper_bridge

docs: setup
	$(BIN)/python -m ops.release.versions
	$(BIN)/python -m docs.generators.config_document
	$(BIN)/python -m docs.generators.acl_document
	$(BIN)/python -m docs.generators.extensions_document
	$(BIN)/python -m docs.generators.metrics_document
	$(BIN)/python -m docs.generators.commands_document
	$(BIN)/python -m docs.generators.findings_document
	cp ops/prometheus/alerts.yml ops/helm/barnabas/files/alerts.yml
	$(BIN)/python -m tests.kafka.conformance.differences
	$(BIN)/python -m tests.kafka.upstream_suite.table
	$(BIN)/python -m tests.kafka.conformance.table

# With RELEASE_REPOSITORY_URL, the pages install from PyPI, and links to source files lead there.
site: setup
	$(BIN)/mkdocs build --config-file docs/site/mkdocs.yml

wheel: setup
	$(BIN)/pip wheel --quiet --no-deps --wheel-dir $(DIST) .

# Zig cross-compiles for other processors, and for a glibc as old as the one that our dependencies' wheels target.
# Debian's Python includes PROCESSOR-linux-gnu/pythonX.Y/pyconfig.h, and has only this machine's. Both processors can
# use it, as they do with any other Python: they have the same sizes and byte order. Zig needs -mcrc32 for
# an instruction that the C code uses only after it has checked the processor.
PROCESSORS ?= x86_64 aarch64
wheels: setup
	@$(INSTALL) ziglang
	zig=$$($(BIN)/python -c 'import pathlib, ziglang; print(pathlib.Path(ziglang.__file__).with_name("zig"))'); \
	headers=$$(mktemp -d); trap 'rm -r "$$headers"' EXIT; \
	for processor in $(PROCESSORS); do \
		ln -s /usr/include/$$(uname -m)-linux-gnu "$$headers/$$processor-linux-gnu"; \
		features=$$(test $$processor = aarch64 || echo -mcrc32); \
		CC="'$$zig' cc -s $$features -target $$processor-linux-gnu.2.17 -idirafter '$$headers'" \
			_PYTHON_HOST_PLATFORM=manylinux_2_17_$$processor \
			$(BIN)/pip wheel --quiet --no-deps --wheel-dir $(DIST) . \
			&& ls $(DIST)/barnabas-*-manylinux_2_17_$$processor.whl \
			|| { echo "no wheel with the C extension for $$processor; PIP_VERBOSE=2 shows the cause"; exit 1; }; \
	done

# PACKAGE=--quick is for tests: it uses a cached Python, and compresses less.
package: setup
	$(BIN)/python -m ops.release.package $(DIST) $(PACKAGE)

# The libraries of the image and the package.
# It keeps the locked versions where it can; LOCK=--upgrade takes the newest.
lock: setup
	@$(INSTALL) uv
	$(BIN)/python -m ops.release.lock $(LOCK)

# It needs PyPI itself, because mirrors lack its list of vulnerabilities.
audit: setup
	@$(INSTALL) pip-audit
	$(BIN)/pip-audit --disable-pip --strict --requirement ops/docker/requirements.txt

# TAG=v1.2.3 insists on a build of that tag. PYTHON_IMAGE selects another base image.
release: setup
	@$(INSTALL) build
	$(BIN)/python -m ops.release.build $(if $(TAG),--tag '$(TAG)')

# Uploads what `make release` has built to servers on loopback, and follows the README from there.
rehearse: setup
	@$(INSTALL) pypiserver twine
	$(BIN)/python -m ops.release.rehearse

ci-rehearse:
	sudo apt-get update -qq && sudo apt-get install -qq -y docker-registry
	$(MAKE) rehearse

# Fails if an image of a Compose file is no longer published.
pull-images:
	$(PYTHON) -m ops.release.compose_images

# Pushes what `make release` has built. It needs REGISTRY (HOST/OWNER), REGISTRY_USER and REGISTRY_PASSWORD.
publish-containers:
	$(PYTHON) -m ops.release.publish

# Attaches the packages of `make release` to a new release of TAG on GitHub. It needs GH_TOKEN.
publish-packages:
	cd dist/release/packages && sha256sum *.run > SHA256SUMS
	gh release create '$(TAG)' --verify-tag --notes 'See CHANGELOG.md.' dist/release/packages/*

# PYTHON_IMAGE and PROMETHEUS_IMAGE select other images, for machines that cannot reach a registry.
compose-test: setup
	$(BIN)/python -m tests.packaging.compose $(COMPOSE)
