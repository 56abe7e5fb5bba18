# flashlock: `make help` lists the targets.
# ARGS is passed to the command, as in: make compare ARGS="--profile standard"

CARGO ?= cargo
ARGS ?=
# The commit of the last release.
RELEASED ?= 308c4f6
# The run directories behind docs/results.
COMPARE_RUN ?= run/results/compare
MYSQL_RUN ?= run/results/mysql
REPLICATED_RUN ?= run/results/replicated
REPLICATED_MYSQL_RUN ?= run/results/replicated-mysql
STATEMENTS_RUN ?= run/results/statements
FAULTS_RUN ?= run/results/faults
INCIDENTS_RUN ?= run/results/incidents
LOCKS_RUN ?= run/results/locks
LIBRARIES_RUN ?= run/results/libraries

.PHONY: help compare faults bench test check lint-python peers soak lab deps lint-js
.PHONY: servers test-topologies release results results-compare results-mysql results-replicated results-replicated-mysql results-statements results-faults
.PHONY: demo browser test-browser test-quick test-install mysql dist test-dist

help:
	@echo 'make demo      Race strategies and break locks in a browser'
	@echo 'make compare   Install the servers that the run needs, build, and compare eleven designs (five minutes after the build)'
	@echo 'make compare-libraries'
	@echo '               Compare Redisson, Curator, other lock libraries and ours (needs Maven and Go; LOCKS="redisson curator" selects)'
	@echo 'make faults    Inject faults during a purchase and check for overselling'
	@echo 'make dist      Build a tarball and a Debian package in target/dist'
	@echo 'make results   Regenerate docs/results: results-compare, -mysql, -replicated, -replicated-mysql, -statements, -locks, -faults and the next two'
	@echo 'make results-incidents'
	@echo '               Reproduce the incidents, and regenerate docs/results/incidents.md'
	@echo 'make results-libraries'
	@echo '               Verify other lock libraries and ours, and regenerate docs/results/libraries'
	@echo 'make bench     Measure overhead against raw servers (ARGS=flow, overload, opening, round-trips, generator, designs, refuse, book, mysql, tls, grow, backlog, console, shop, ordinary, java-spike, java-map, recipes, cold-start, adapter or baseline)'
	@echo 'make peers     Fetch the Python and Node lock libraries and Curator for examples/adapters'
	@echo 'make test-quick'
	@echo '               Run the unit tests and a few tests on real servers, or those that ARGS names'
	@echo 'make test      Lint, and test the service, the locks, a comparison and the web pages'
	@echo 'make test-extended'
	@echo '               Test audit, verify, the incidents, the examples and the long fault trials. CI runs this and make test'
	@echo 'make test-topologies'
	@echo '               Run the tests that need Maven, Go, conda-forge or the last release: MySQL, Kafka, k6, Compose,'
	@echo '               generated clients and the rolling upgrade (up to two hours after the builds)'
	@echo 'make test-browser'
	@echo '               Run only the tests of the console, the demo and the HTML report in Chromium'
	@echo 'make test-install'
	@echo '               Install the last commit from a package and from Git, and run it outside the checkout'
	@echo 'make test-dist Test the package, the first run and the image in minimal roots (ARGS=package, debian-13 or container)'
	@echo 'make openapi   Rewrite docs/openapi.json from the service'
	@echo 'make soak      Sell for two minutes under random faults, then check the invariants'
	@echo '               (SOAK_S=600 runs longer, and SOAK_SEED=7 repeats a sequence of faults)'
	@echo 'make lab       Start servers and print their URLs until Ctrl-C (ARGS="--only redis,postgres")'
	@echo 'make deps      Install missing servers'
	@echo 'make mysql     Install MySQL from conda-forge, for --database mysql'

deps:
	@bash scripts/deps.sh

mysql:
	@bash scripts/mysql.sh

# A comparison skips the servers that could not be installed.
OR_CONTINUE := || echo 'Continuing with the servers that are installed.' >&2
servers:
	@bash scripts/deps.sh --servers $(OR_CONTINUE)

# Usage: $(call install_for,COMMAND). Installs only what the command needs with ARGS.
install_for = @sh scripts/deps.sh --for $1 $(ARGS) $(OR_CONTINUE)

SERVERS_FOR := $(addprefix servers-for-,compare faults demo lab incident)
.PHONY: $(SERVERS_FOR)
$(SERVERS_FOR): servers-for-%:
	$(call install_for,$*)

# With huge pages in its allocator, rustc is about 5% faster.
release build build-tests: export MALLOC_CONF ?= thp:always,metadata_thp:always

release:
	$(CARGO) build --release --locked

dist: release
	@sh scripts/deps.sh --dist
	CARGO=$(CARGO) bash scripts/dist.sh target/release/flashlock target/dist

compare faults demo lab: %: servers-for-% release
	./target/release/flashlock $@ $(ARGS)

.PHONY: compare-libraries servers-for-libraries
servers-for-libraries:
	@bash scripts/compare-libraries.sh --install $(ARGS)

compare-libraries: servers-for-libraries release
	bash scripts/compare-libraries.sh target/release/flashlock $(ARGS)

# The parts run one after another even with -j, because each needs the whole machine. Each rewrites the
# built-in rates, so without -o the next would compile the binary again.
results: release
	$(MAKE) -o release results-compare
	$(MAKE) -o release results-mysql
	$(MAKE) -o release results-replicated
	$(MAKE) -o release results-replicated-mysql
	$(MAKE) -o release results-statements
	$(MAKE) -o release results-locks
	$(MAKE) -o release results-faults
	$(MAKE) -o release results-incidents
	$(MAKE) -o release results-libraries

# Usage: $(call publish,NAME,RUN,COMMAND). A run replaces the previous one only in the default directory.
define publish
	bash docs/results/publish.sh --check
	$(call install_for,$3)
	$(RM) -r $(filter run/results/$1,$2)
	./target/release/flashlock $3 --out $2 $(ARGS)
	bash docs/results/publish.sh target/release/flashlock $1=$2
endef

# The time limit is generous, so that a slower machine publishes as much evidence as a faster one.
ALL_BLOCKS := --blocks 20 --time-max-s 7200

results-compare: release
	$(call publish,compare,$(COMPARE_RUN),compare --profile standard $(ALL_BLOCKS))

results-mysql: mysql release
	$(call publish,mysql,$(MYSQL_RUN),compare --profile standard --database mysql $(ALL_BLOCKS))

results-replicated: release
	$(call publish,replicated,$(REPLICATED_RUN),compare --replicated $(ALL_BLOCKS))

# Most readers of `advise` have this deployment, so it measures every design that could hold their sale, and a lock.
CANDIDATES := update-first,update-last,read-first,batch,buckets,unit-rows,read-buckets,flag-buckets,lua-gate,lua-buckets
REPLICATED_MYSQL_OPTIONS := --replicated --database mysql --ordinary $(CANDIDATES),redis-lock --latency-rate 25
results-replicated-mysql: mysql release
	$(call publish,replicated-mysql,$(REPLICATED_MYSQL_RUN),compare $(REPLICATED_MYSQL_OPTIONS) $(ALL_BLOCKS))

# This shows where batching stops winning.
STATEMENTS_ROWS := --strategies db-conditional-update --batch-max 1 --ordinary update-last,unit-rows,buckets,redis-lock,batch
STATEMENTS_OPTIONS := --replicated --database mysql --extra-statements 5 $(STATEMENTS_ROWS) --blocks 10 --latency-rate 0
results-statements: mysql release
	$(call publish,statements,$(STATEMENTS_RUN),compare $(STATEMENTS_OPTIONS))

# The rate is fixed, so that all runs have comparable latencies.
.PHONY: results-locks
results-locks: release
	bash docs/results/publish.sh --check
	$(RM) -r $(filter run/results/locks,$(LOCKS_RUN))
	$(MAKE) -o release compare-libraries ARGS='--replicated --latency-rate 15 --out $(LOCKS_RUN) $(ARGS)'
	bash docs/results/publish.sh target/release/flashlock locks=$(LOCKS_RUN)

results-faults: release
	$(call publish,faults,$(FAULTS_RUN),faults --profile full)

# ARGS names the libraries, or defects such as known/curator, to run again. The table includes the stored runs of the others.
.PHONY: results-libraries
results-libraries: servers mysql release peers
	bash docs/results/libraries/publish.sh target/release/flashlock $(LIBRARIES_RUN) $(ARGS)

# Status 5 means that a failure did not reproduce, which is published too.
.PHONY: results-incidents
results-incidents: servers-for-incident release
	$(RM) -r $(filter run/results/incidents,$(INCIDENTS_RUN))
	./target/release/flashlock incident --out $(INCIDENTS_RUN) || [ $$? = 5 ]
	bash docs/results/incidents.sh target/release/flashlock $(INCIDENTS_RUN)

browser:
	@bash scripts/deps.sh --browser
	npm install --silent --no-save --prefer-offline --prefix target/browser playwright-core@1.66.1 axe-core@4.14.2

test-browser: deps browser
	$(CARGO) build --locked
	node --test-reporter=spec tests/browser/all.mjs

bench: deps
	$(CARGO) bench --locked --bench speed -- $(ARGS)

peers:
	python3 -m venv target/peers
	target/peers/bin/pip install --quiet --requirement examples/adapters/requirements.txt
	npm install --silent --no-package-lock --prefix examples/adapters
	[ -e /usr/share/java/curator-recipes.jar ] || \
		EXTRA_PACKAGES='libcurator-recipes-java libjackson2-databind-java default-jdk-headless' sh scripts/deps.sh --extra
	javac @examples/adapters/curator.args -d target/peers/classes $(addprefix examples/adapters/java/,Kit.java CuratorAdapter.java)

LINTED := openapi check build build-tests check-library test test-extended test-units test-quick test-browser test-topologies soak
$(LINTED): export RUSTC_WORKSPACE_WRAPPER := $(CURDIR)/.ci/rustc
$(LINTED): export CLIPPY_ARGS := -Dwarnings

.PHONY: build build-tests check-library
check: build check-library

build:
	$(CARGO) fmt --all --check
	$(CARGO) build --all-targets --locked

build-tests:
	$(CARGO) fmt --all --check
	$(CARGO) build --test all --locked

check-library:
	RUSTDOC=$(CURDIR)/.ci/rustdoc $(CARGO) test --doc --locked
	$(CARGO) check --package flashlock --no-default-features --features lock-redis --locked

# Many tests wait for servers.
test test-extended test-quick soak: export RUST_TEST_THREADS ?= 6
# The servers keep their files in memory, if it has 4 GiB free and can hold programs.
TEST_TMPDIR = $(shell findmnt -nbo AVAIL -O nonoexec /dev/shm 2>/dev/null | awk '$$1 > 2^32 { print "/dev/shm"; exit }')
IN_MEMORY = TMPDIR=$(or $(TMPDIR),$(TEST_TMPDIR),/tmp)
TESTS = $(IN_MEMORY) $(CARGO) test --locked --config 'target."cfg(unix)".runner="$(CURDIR)/.ci/test-runner"'

.PHONY: test-extended
test:
	@$(IN_MEMORY) CARGO=$(CARGO) bash scripts/test.sh core

test-extended:
	@$(IN_MEMORY) CARGO=$(CARGO) bash scripts/test.sh extended

.PHONY: test-deps test-units openapi-linters shop-drivers
test-deps:
	@bash scripts/deps.sh --tests

shop-drivers:
	examples/shops/python/install.sh

.PHONY: test-batcher test-installer lint-shell
test-batcher:
	bash tests/batcher.sh

test-installer:
	bash tests/installer.sh

lint-shell:
	shellcheck --external-sources .ci/phase .ci/prepare .ci/release .ci/run benches/*.sh scripts/*.sh tests/*.sh tests/compare/*.sh tests/dist/*.sh tests/service/java_shop/*.sh docs/results/rates.sh

.PHONY: openapi
openapi:
	WRITE_OPENAPI=1 $(TESTS) --test all -- docs::the_openapi_document_is_current

test-units:
	$(TESTS) --lib

# ARGS holds test filters, as in: make test-quick ARGS=service::queue::
test-quick: test-deps openapi-linters test-units
	$(TESTS) --test all -- $(or $(ARGS),docs:: layers:: service::api:: service::sale::concurrent_buyers)

# This runs the ignored tests.
test-topologies:
	CARGO=$(CARGO) bash scripts/topologies.sh $(ARGS)

test-install:
	@EXTRA_PACKAGES=$$(command -v protoc >/dev/null || echo protobuf-compiler; [ -d /usr/include/google/protobuf ] || echo libprotobuf-dev) \
		bash scripts/deps.sh --servers
	CARGO=$(CARGO) bash tests/install.sh $(ARGS)

test-dist: dist
	@EXTRA_PACKAGES=$$(command -v mmdebstrap >/dev/null || echo mmdebstrap; command -v ip >/dev/null || echo iproute2) \
		sh scripts/deps.sh --extra
	bash tests/dist.sh target/dist $(ARGS)

soak: deps
	SOAK_S=$${SOAK_S:-120} $(CARGO) test --locked --test all -- --nocapture service::soak::

NPM_INSTALL := npm install --silent --no-save --prefer-offline --prefix
PIP_INSTALL := python3 -m pip install --quiet --target

# A test runs these on the OpenAPI document.
test test-quick: export PATH := $(CURDIR)/target/npm/node_modules/.bin:$(PATH)
openapi-linters:
	@[ -x target/npm/node_modules/.bin/spectral ] || $(NPM_INSTALL) target/npm @redocly/cli@2 @stoplight/spectral-cli@6

MYPY := PYTHONPATH=target/mypy python3 -m mypy --strict --ignore-missing-imports --no-site-packages --cache-dir target/mypy/cache
lint-python:
	@[ -x target/ruff/bin/ruff ] || $(PIP_INSTALL) target/ruff 'ruff==0.17.*'
	@[ -d target/mypy/mypy ] || $(PIP_INSTALL) target/mypy 'mypy==2.5.*'
	target/ruff/bin/ruff check --no-cache --target-version py315 --exclude packages docs/results examples/adapters examples/shops tests
	$(MYPY) docs/results/*.py examples/adapters/*.py examples/adapters/reproductions/*.py tests/verify/*.py
	for shop in examples/shops/*/; do set -- $$shop*.py; [ ! -e $$1 ] || $(MYPY) "$$@" || exit; done

JS_TOOLS := target/eslint/node_modules/.bin
lint-js:
	@[ -x $(JS_TOOLS)/eslint ] || $(NPM_INSTALL) target/eslint eslint@10 @eslint/js@10 globals@17 typescript@7
	@npm install --silent --no-package-lock --prefer-offline --prefix examples/adapters
	$(JS_TOOLS)/eslint --config .ci/eslint.config.cjs src tests/browser examples/k6 examples/adapters examples/shops
	$(JS_TOOLS)/tsc --project .ci
	$(JS_TOOLS)/tsc --project examples/adapters

JAVA_ADAPTERS := redisson redisson-fair redisson-fenced spring-redis spring-redis-pubsub spring-jdbc shedlock lock4j curator curator-semaphore
SPRING_MAVEN := mvn --quiet --batch-mode --file examples/shops/$$shop

# Status 3 means that Maven, or a library, is unavailable.
.PHONY: lint-java lint-go
lint-java:
	@for name in $(JAVA_ADAPTERS); do examples/adapters/build.sh $$name >/dev/null || \
		{ [ $$? = 3 ] && echo "SKIPPED: Maven cannot provide $$name"; } || exit; done
	@if examples/shops/java/build.sh >/dev/null; then bash tests/service/java_shop/build.sh; \
		else [ $$? = 3 ] && echo "SKIPPED: Maven cannot provide the Java shop"; fi
	@for shop in spring recipes one-unit; do \
		if $(SPRING_MAVEN) dependency:resolve compiler:help resources:help; then $(SPRING_MAVEN) test-compile || exit; \
		else echo "SKIPPED: Maven cannot provide examples/shops/$$shop"; fi; done

# `go vet` compiles every dependency, and optimizing them would be wasted.
lint-go: export GOFLAGS += '-gcflags=all=-N -l'
lint-go: export GOGC := 400
lint-go:
	@if timeout 120 go -C examples/adapters/go mod download; then \
		go -C examples/adapters/go vet ./... && \
		! gofmt -l examples | grep .; else echo 'SKIPPED: the Go adapters cannot be checked'; fi
	@if timeout 120 go -C examples/shops/go mod download; then go -C examples/shops/go vet ./...; \
		else echo 'SKIPPED: the Go shop cannot be checked'; fi
