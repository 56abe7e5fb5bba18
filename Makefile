# flashlock: `make help` lists what there is.
# ARGS goes to the command, such as: make compare ARGS="--profile standard"

CARGO ?= cargo
ARGS ?=
# The commit of the last release.
RELEASED ?= 222d87d

.PHONY: help compare faults bench test check semver peers soak lab deps

help:
	@echo 'make compare   install what is missing, build, compare the strategies on real servers'
	@echo 'make faults    install what is missing, build, break something during a purchase, for each strategy'
	@echo 'make bench     ratios beside the raw servers, into target/bench.json (ARGS="refuse", "book", "grow", "locks")'
	@echo 'make peers     fetch lock libraries for Python, Node and Java, for "make bench ARGS=locks"'
	@echo 'make test      install what is missing, check format and lints and docs, run all tests'
	@echo 'make semver    check the public Rust API against the last release'
	@echo 'make soak      sell for two minutes while servers and services are killed, then check every law'
	@echo '               (SOAK_S=600 is longer, SOAK_SEED=7 repeats what was injected)'
	@echo 'make lab       start real servers and print their variables; Ctrl-C ends them (ARGS="--only redis,postgres")'
	@echo 'make deps      install the servers that are missing'

deps:
	@bash compose/deps.sh

compare faults: deps
	$(CARGO) build --release --locked
	./target/release/flashlock $@ $(ARGS)

bench: deps
	$(CARGO) bench --locked --bench speed -- $(ARGS)

peers:
	python3 -m venv target/peers
	target/peers/bin/pip install --quiet redis==8.2.1 pottery==3.0.1 kazoo==2.11.0
	npm install --silent --no-save --prefix target/peers redlock@5.0.0-beta.2 ioredis@5
	[ -e /usr/share/java/curator-recipes.jar ] || \
		apt-get install --yes --quiet --no-install-recommends libcurator-recipes-java default-jdk-headless

lab: deps
	$(CARGO) build --release --locked
	./target/release/flashlock lab $(ARGS)

# Clippy is the compiler here: what it has read once is linted and built, and the tests run it.
check test soak: export RUSTC_WORKSPACE_WRAPPER := clippy-driver
check test soak: export CLIPPY_ARGS := -Dwarnings

check:
	$(CARGO) fmt --check
	$(CARGO) build --all-targets --locked
	$(CARGO) check --no-default-features --features lock-redis --locked
	RUSTDOC=$(CURDIR)/.ci/rustdoc $(CARGO) test --doc --locked

# Tests wait for servers most of the time.
test soak: export RUST_TEST_THREADS ?= 4
# Without npm or its registry, the test that needs these linters says that it was skipped.
test: export PATH := $(CURDIR)/target/npm/node_modules/.bin:$(PATH)
test: deps
	@# npm waits for its registry, while the compiler works.
	timeout 60 npm install --silent --no-save --fetch-retries=0 --prefix target/npm @redocly/cli@2 @stoplight/spectral-cli@6 & \
		$(MAKE) check && wait
	$(CARGO) test --lib --test all --locked $(ARGS)

soak: deps
	SOAK_S=$${SOAK_S:-120} $(CARGO) test --locked --test all -- --nocapture --exact \
		service::soak::every_law_holds_through_kills_cuts_and_pauses

semver:
	CARGO=$(CARGO) bash .ci/semver/check.sh $(RELEASED)
