# flashlock: `make help` lists the targets.
# ARGS is passed to the command, as in: make compare ARGS="--profile standard"

CARGO ?= cargo
ARGS ?=
# The commit of the last release.
RELEASED ?= a54a5ab
# The run directories behind docs/results.
COMPARE_RUN ?= run/results/compare
MYSQL_RUN ?= run/results/mysql
MODEL_RUN ?= run/results/model
SALE_RUN ?= run/results/sale
BATCHED_SALE_RUN ?= run/results/batched-sale
FAULTS_RUN ?= run/results/faults
INCIDENTS_RUN ?= run/results/incidents
LIBRARIES_RUN ?= run/results/libraries

.PHONY: help compare faults bench test check lint-python semver peers soak lab deps lint-js
.PHONY: servers test-topologies release results results-compare results-mysql results-model results-sale results-faults
.PHONY: demo browser test-browser test-quick test-install mysql

help:
	@echo 'make demo      Race strategies and break locks in a browser'
	@echo 'make compare   Install missing servers, build, and compare the strategies'
	@echo 'make faults    Inject faults during a purchase and check for overselling'
	@echo 'make results   Regenerate docs/results: results-compare, -mysql, -model, -sale, -faults and the next two'
	@echo 'make results-incidents'
	@echo '               Reproduce the incidents, and regenerate the tables of docs/incidents.md'
	@echo 'make results-libraries'
	@echo '               Verify other lock libraries and ours, and regenerate docs/results/libraries'
	@echo 'make bench     Measure overhead against raw servers (ARGS=flow, round-trips, generator, designs, refuse, book, grow, locks, backlog or console)'
	@echo 'make peers     Fetch the Python, Node, Java and Go lock libraries for examples/adapters and "make bench ARGS=locks"'
	@echo 'make test      Check formatting, lints and documentation, and run all tests'
	@echo 'make test-quick'
	@echo '               Run the unit tests and the fastest tests on real servers'
	@echo 'make test-browser'
	@echo '               Test the console, the demo and the HTML report in Chromium'
	@echo 'make test-topologies'
	@echo '               Test MySQL, Galera, RabbitMQ, Kafka, generated clients and other production set-ups'
	@echo 'make test-install'
	@echo '               Install the last commit from a package and from Git, and run it outside the checkout'
	@echo 'make semver    Check the public Rust API against the last release'
	@echo 'make soak      Sell for two minutes under random faults, then check the invariants'
	@echo '               (SOAK_S=600 runs longer, and SOAK_SEED=7 repeats a sequence of faults)'
	@echo 'make lab       Start servers and print their URLs until Ctrl-C (ARGS="--only redis,postgres")'
	@echo 'make deps      Install missing servers'
	@echo 'make mysql     Install MySQL from conda-forge, for --database mysql'

deps:
	@bash compose/deps.sh

mysql:
	@bash compose/mysql.sh

# A comparison skips the servers that could not be installed.
servers:
	@bash compose/deps.sh --servers || echo 'Continuing with the servers that are installed.' >&2

# With huge pages in its allocator, rustc is about 5% faster.
release build: export MALLOC_CONF ?= thp:always,metadata_thp:always

release:
	$(CARGO) build --release --locked

compare faults: servers release
	./target/release/flashlock $@ $(ARGS)

# The parts run one after another even with -j, because each needs the whole machine.
results:
	$(MAKE) results-compare
	$(MAKE) results-mysql
	$(MAKE) results-model
	$(MAKE) results-sale
	$(MAKE) results-faults
	$(MAKE) results-incidents
	$(MAKE) results-libraries

# Usage: $(call publish,NAME,RUN,COMMAND). A run replaces the previous one only in the default directory.
define publish
	$(RM) -r $(filter run/results/$1,$2)
	./target/release/flashlock $3 --out $2 $(ARGS)
	bash docs/results/publish.sh target/release/flashlock $1=$2
endef

# The time limit is generous, so that a slower machine publishes as much evidence as a faster one.
ALL_BLOCKS := --blocks 20 --time-max-s 7200

results-compare: servers release
	$(call publish,compare,$(COMPARE_RUN),compare --profile standard $(ALL_BLOCKS))

results-mysql: servers mysql release
	$(call publish,mysql,$(MYSQL_RUN),compare --profile standard --database mysql $(ALL_BLOCKS))

MODEL_OPTIONS := --vary rtt_ms=1,2,5 --batch-max 1 --booking sync --guards fence --stock 20 $(ALL_BLOCKS)
results-model: servers release
	$(call publish,model,$(MODEL_RUN),compare $(MODEL_OPTIONS))

results-sale: servers mysql release
	$(call publish,sale,$(SALE_RUN),compare --requirements examples/sale.toml)
	$(call publish,batched-sale,$(BATCHED_SALE_RUN),compare --requirements examples/batched-sale.toml)

results-faults: servers release
	$(call publish,faults,$(FAULTS_RUN),faults --profile full)

# ARGS names the libraries, or defects such as known/curator, to run again. The table includes the stored runs of the others.
.PHONY: results-libraries
results-libraries: servers mysql release peers
	bash docs/results/libraries/publish.sh target/release/flashlock $(LIBRARIES_RUN) $(ARGS)

# Status 5 means that a failure did not reproduce, which is published too.
.PHONY: results-incidents
results-incidents: servers release
	$(RM) -r $(filter run/results/incidents,$(INCIDENTS_RUN))
	./target/release/flashlock incident --out $(INCIDENTS_RUN) || [ $$? = 5 ]
	bash docs/results/incidents.sh target/release/flashlock $(INCIDENTS_RUN)

demo: servers release
	./target/release/flashlock demo $(ARGS)

browser:
	@bash compose/deps.sh --browser
	npm install --silent --no-save --prefer-offline --prefix target/browser playwright-core@1.64.1 axe-core@4.14.1

BROWSER_TESTS := node --test-reporter=spec tests/browser/all.mjs
test-browser: deps browser
	$(CARGO) build --locked
	$(BROWSER_TESTS)

bench: deps
	$(CARGO) bench --locked --bench speed -- $(ARGS)

BUILD_REDISSON_WORKER := javac -Xlint:all,-path,-classfile -Werror -proc:none -cp 'target/peers/redisson.d/*' \
	-d target/peers/redisson-worker benches/speed/LockWorker.java benches/speed/RedissonLock.java
GO_WORKER := $(CURDIR)/benches/speed/locks.go

peers:
	python3 -m venv target/peers
	target/peers/bin/pip install --quiet --requirement examples/adapters/requirements.txt
	npm install --silent --no-package-lock --prefix examples/adapters
	[ -e /usr/share/java/curator-recipes.jar ] || \
		apt-get install --yes --quiet --no-install-recommends libcurator-recipes-java libjackson2-databind-java default-jdk-headless
	javac @examples/adapters/curator.args -d target/peers/classes $(addprefix examples/adapters/java/,Kit.java CuratorAdapter.java) \
		benches/speed/LockWorker.java benches/speed/Curator.java
	@# Status 3 means that Maven, or the library, is unavailable.
	if examples/adapters/build.sh redisson; then $(BUILD_REDISSON_WORKER); else [ $$? = 3 ]; fi
	! command -v go || go -C examples/adapters/go build -o $(CURDIR)/target/peers/redsync-worker $(GO_WORKER)

lab: deps release
	./target/release/flashlock lab $(ARGS)

LINTED := check build check-library test test-units test-quick test-browser test-topologies soak
$(LINTED): export RUSTC_WORKSPACE_WRAPPER := $(CURDIR)/.ci/rustc
$(LINTED): export CLIPPY_ARGS := -Dwarnings

.PHONY: build check-library
check: build check-library

build:
	$(CARGO) fmt --check
	$(CARGO) build --all-targets --locked

check-library:
	RUSTDOC=$(CURDIR)/.ci/rustdoc $(CARGO) test --doc --locked
	$(CARGO) check --no-default-features --features lock-redis --locked

# Many tests wait for servers.
test test-quick soak: export RUST_TEST_THREADS ?= 6
# The servers keep their files in memory, if it has 4 GiB free and can hold programs.
TEST_TMPDIR = $(shell findmnt -nbo AVAIL -O nonoexec /dev/shm 2>/dev/null | awk '$$1 > 2^32 { print "/dev/shm"; exit }')
IN_MEMORY = TMPDIR=$(or $(TMPDIR),$(TEST_TMPDIR),/tmp)
TESTS = $(IN_MEMORY) $(CARGO) test --locked

# These take long, or need unusual set-ups. `make test-topologies` runs them.
SLOW_TESTS := service::soak:: locks::restart:: locks::redis_cluster proxy::an_idle_connection \
	topology::connections:: topology::credentials:: topology::postgres:: semi_synchronous_replication doctor::weak_durability \
	a_sale_goes_on_when_sentinel a_sale_goes_on_while_a_redis_cluster fault::silent_connections delivery::a_slow_receiver \
	stall::jobs_that_lose stall::a_backlog_without stall::batches_shrink \
	a_conversion_that_is_killed_repeatedly ids_round_trip_under_any_mariadb_defaults \
	mariadb_is_used_only_without_foreign_data postgres_is_used_only_without_foreign_data mariadb_stands_in_for \
	open_loop_latency_reveals_a_stall a_renamed_binary_compares a_parameter_sweep_runs_on_sqlite \
	the_standard_profile_runs_the_whole_flow an_interrupt_keeps_the_finished_trials an_inconclusive_run_prints \
	incident::an_expired_lock incident::version_checks incident::a_lost_aof_tail incident::one_client_does_not \
	verify::slow_ verify::defects::slow_ verify::search::slow_ other_mistakes_are_caught a_replay_injects_two_faults \
	an_unexplained_oversell_prints an_adapter_that_fails_only_inside our_own_locks_pass_on_the_other_backends \
	a_wrong_lease_and_a_failure a_librarys_tokens_fence_a_sale

# Without npm or its registry, the test that needs these linters says that it was skipped.
test: export PATH := $(CURDIR)/target/npm/node_modules/.bin:$(PATH)
test: deps
	@# The linters run, and the browser is installed, while the compiler runs.
	timeout 60 npm install --silent --no-save --fetch-retries=0 --prefix target/npm @redocly/cli@2 @stoplight/spectral-cli@6 & \
		$(MAKE) lint-python lint-adapters browser & others=$$!; $(MAKE) build && wait $$others && wait
	nice $(MAKE) check-library & library=$$!; \
		$(TESTS) --test all $(or $(ARGS),-- $(addprefix --skip ,$(SLOW_TESTS))) && wait $$library
	@# This detects delays, so it runs alone.
	$(TESTS) --test all -- --ignored every_fault_meets_its_prediction_on_postgres
	$(MAKE) test-units & units=$$!; $(IN_MEMORY) $(BROWSER_TESTS) && wait $$units

.PHONY: test-units
test-units:
	$(TESTS) --lib $(ARGS)

QUICK_TESTS := docs:: layers:: compare::cells:: compare::planted:: compare::run::synthetic:: compare::run::recorded:: \
	service::api:: service::compatibility:: service::input:: service::life:: service::upgrade:: \
	service::sale::concurrent_buyers locks::client::
test-quick: deps test-units
	$(TESTS) --test all -- $(QUICK_TESTS)

# The script runs all of service::topology.
test-topologies: deps
	CARGO=$(CARGO) bash compose/topologies.sh $(ARGS)
	$(if $(ARGS),,RUST_TEST_THREADS=3 $(TESTS) --test all -- $(SLOW_TESTS) --skip service::topology::)

test-install:
	@EXTRA_PACKAGES=$$(command -v protoc >/dev/null || echo protobuf-compiler) bash compose/deps.sh --servers
	CARGO=$(CARGO) bash tests/install.sh $(ARGS)

soak: deps
	SOAK_S=$${SOAK_S:-120} $(CARGO) test --locked --test all -- --nocapture service::soak::

lint-python:
	@[ -x target/ruff/bin/ruff ] || timeout 60 python3 -m pip install --quiet --target target/ruff 'ruff==0.17.*' || true
	@if [ -x target/ruff/bin/ruff ]; then target/ruff/bin/ruff check --no-cache examples/adapters tests; else echo 'SKIPPED: ruff is unavailable'; fi

ESLINT := target/eslint/node_modules/.bin/eslint
lint-js:
	@[ -x $(ESLINT) ] || timeout 60 npm install --silent --no-save --fetch-retries=0 --prefix target/eslint eslint@9 @eslint/js@9 globals@14 typescript@5 || true
	@if [ -x $(ESLINT) ]; then $(ESLINT) --config .ci/eslint.config.cjs src tests/browser examples/k6; else echo 'SKIPPED: eslint and tsc are unavailable'; fi
	@[ ! -x $(ESLINT) ] || $(dir $(ESLINT))tsc --project .ci

JAVA_ADAPTERS := redisson redisson-fenced spring-redis spring-jdbc shedlock lock4j curator

# Status 3 means that Maven, or a library, is unavailable.
.PHONY: lint-java lint-go
lint-java:
	@for name in $(JAVA_ADAPTERS); do examples/adapters/build.sh $$name >/dev/null || \
		{ [ $$? = 3 ] && echo "SKIPPED: Maven cannot provide $$name"; } || exit; done
	@[ ! -d target/peers/redisson.d ] || $(BUILD_REDISSON_WORKER)

# `go vet` compiles every dependency, and optimizing them would be wasted.
lint-go: export GOFLAGS += '-gcflags=all=-N -l'
lint-go: export GOGC := 400
lint-go:
	@if timeout 120 go -C examples/adapters/go mod download; then \
		go -C examples/adapters/go vet ./... && go -C examples/adapters/go vet $(GO_WORKER) && \
		! gofmt -l examples $(GO_WORKER) | grep .; else echo 'SKIPPED: the Go adapters cannot be checked'; fi

.PHONY: lint-adapters
lint-adapters: lint-js lint-java lint-go
	@[ -d target/mypy/mypy ] || timeout 60 python3 -m pip install --quiet --target target/mypy 'mypy==2.5.*' || true
	@if [ -d target/mypy/mypy ]; then PYTHONPATH=target/mypy python3 -m mypy --strict --ignore-missing-imports \
		--no-site-packages --cache-dir target/mypy/cache examples/adapters/*.py examples/adapters/reproductions/*.py tests/verify/*.py; else echo 'SKIPPED: mypy is unavailable'; fi
	@if [ -x $(ESLINT) ] && timeout 60 npm install --silent --no-package-lock --fetch-retries=0 --prefix examples/adapters; then \
		$(ESLINT) --config .ci/eslint.config.cjs examples/adapters && $(dir $(ESLINT))tsc --project examples/adapters; \
		else echo 'SKIPPED: the Node adapter cannot be checked'; fi

semver:
	CARGO=$(CARGO) bash .ci/semver/check.sh $(RELEASED)
