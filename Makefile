# Shortcuts for cargo and scripts/. `make help` prints each `###` heading, and the `##` lines above each target.
.PHONY: build build-tests build-engine-tests test test-api test-features test-chosen test-related test-all setup-rest crossings histories endless chaos leases soak upgrades released-state unit clippy lint matrix current demo bench release package deny setup setup-test install fuzz docs book picture picture-page image help
.DEFAULT_GOAL := build
PREFIX ?= /usr/local
RELEASED ?= target/released

# The seconds that one test may take. A test that was asked for more than its fixed sample gets a day.
DEADLINE ?= $(if $(SEEDS)$(STACKS)$(TRIALS)$(REPO_MB),86400,1200)
# The tests often wait, so four run on each core, and at most eight at a time. Fewer of the long runs do: their health
# checks cost the same each second however slowly a test gets on, and so take over a processor that is overbooked.
THREADS_ON_1_CORES = 4
test-chosen test-related test-all: THREADS_ON_1_CORES = 3
test-chosen test-related test-all: THREADS_ON_2_CORES = 5
THREADS ?= $(or $(THREADS_ON_$(shell nproc)_CORES),8)
# Every command takes the whole workspace: with fewer packages cargo could choose other features, and build again.
CARGO_TEST = cargo test --workspace $(CARGO_FLAGS)
runner = --config "target.'cfg(all())'.runner=['$(CURDIR)/scripts/$1']"
SUPERVISED = RUST_TEST_THREADS=$(THREADS) DEADLINE=$(DEADLINE) scripts/tally \
	$(CARGO_TEST) $(call runner,supervise-tests) --no-fail-fast
# The engine tests of one tier of tests/engine/tiers.txt, without a deadline. Filters follow.
tier = RENEW_TIERS=$1 $(CARGO_TEST) $(call runner,in-tiers) --test engine --
SUITE = 'features always rest unproven'
# Sets the shell's variable `names` to what scripts/choose-tests prints for some tiers, and with some arguments.
choose = names=$$($(call tier,$1) --list | scripts/choose-tests $2)

### Every day

## Builds target/release/renew, as plain `make` does, with as many jobs as the memory allows.
## Add --locked or the like with CARGO_FLAGS, here and in the tests.
build:
	CARGO_BUILD_JOBS=$(shell scripts/build-jobs) cargo build --release $(CARGO_FLAGS)

## Shows a takeover and rollbacks. KEEP=1 keeps its repository and containers.
demo:
	scripts/demo

## Runs every test that needs no docker engine, except the slow `endless`.
unit:
	SHARD= $(SUPERVISED) --lib --test local --test fuzz --test repo

## Runs `unit` and `test-features`: seven minutes on two cores, once compiled.
## It names the tests that cannot run here; RENEW_ENGINE_TIER=required fails them.
test:
	@scripts/setup test || echo "make test: the tests that need what is missing cannot run; the others follow"
	@$(MAKE) --no-print-directory build-tests
	@scripts/tally $(MAKE) --no-print-directory --keep-going --jobs=1 unit test-features

## Runs `clippy`, looks for dead code in all crates together, and checks the format.
lint: clippy
	scripts/dead-code $(CARGO_FLAGS)
	cargo fmt --all --check

## Writes the reference pages and the schemas from the tables in the source.
docs:
	WRITE_DOCS=1 $(CARGO_TEST) --test repo -- --exact reference::the_generated_pages_are_current

## Installs the built program with its units, man page and completions.
## It takes PREFIX and DESTDIR, and switches nothing on.
install:
	packaging/place target/release/renew $(PREFIX) $(DESTDIR)

## Prints this list.
help:
	@awk -F: '/^### / { print gap substr($$0, 5) ":"; gap = "\n" } \
		/^## / { text[++lines] = substr($$0, 4) } \
		/^[a-z]/ { for (i = 1; i <= lines; i++) printf "  %-14s %s\n", (i == 1 ? $$1 : ""), text[i]; lines = 0 }' \
		$(firstword $(MAKEFILE_LIST))

### More checks

## Tests each main feature on a real engine. tests/engine/tiers.txt lists them.
test-features: build-engine-tests
	@SHARD= RENEW_TIERS=features $(SUPERVISED) --test engine

## Runs `test-api` and the engine tests that are chosen for this commit, as root.
## With `test`, which has the feature tests among them, that is what .ci/run runs.
test-chosen: setup build-engine-tests test-api
	@$(call choose,'features always rest') && \
		RENEW_ENGINE_TIER=required RENEW_TIERS='always rest' $(SUPERVISED) --test engine -- --exact $$names

## Runs all engine tests that are related to some commits, as root: RANGE=main..HEAD.
test-related: setup build-engine-tests
	@$(call choose,$(SUITE),'$(or $(RANGE),$(error name some commits, as in RANGE=main..HEAD))') && \
		RENEW_ENGINE_TIER=required RENEW_TIERS=$(SUITE) $(SUPERVISED) --test engine -- --exact $$names

## Runs all engine tests with `api` and `endless`, as root: hours. A release needs it.
## SHARD=2/4 runs a quarter, and TESTS="heal:: git::" selects some engine tests.
## RESUME=FILE records what has passed in FILE, and does not run that again.
test-all: export RENEW_PASSED = $(if $(RESUME),$(abspath $(RESUME)))
test-all: setup build-engine-tests $(if $(TESTS)$(filter-out 1/%,$(SHARD)),,test-api endless)
	RENEW_ENGINE_TIER=required RENEW_TIERS=$(SUITE) $(SUPERVISED) --test engine -- $(TESTS)

## Tests the clients on a real engine and registry.
test-api: setup-test
	@SHARD= RENEW_ENGINE_TIER=required $(SUPERVISED) --test api

## Runs the tests that are chosen for this commit on the newest engine of `matrix`,
## as root, with the containerd store and the compose of the image.
## TESTS="heal:: git::" selects among all engine tests instead.
## COMPOSE=5.6.1, COMPOSE=newest or COMPOSE_PLUGIN=FILE chooses another compose.
current: setup
	scripts/matrix current $(if $(TESTS),-- $(TESTS),--chosen)

## Upgrades from each released commit, as root. It builds their binaries, unless the
## folder RELEASED=DIR has them. COMMITS="c98cb1a3 1e453159" selects some.
upgrades: setup build-engine-tests
	scripts/released $(RELEASED)
	RENEW_ENGINE_TIER=required RELEASED=$(RELEASED) COMMITS='$(COMMITS)' $(call tier,released) --skip recording::

## Runs clippy on the program and on all tests.
# --all-targets leaves out the suites with `test = false`.
clippy:
	cargo clippy --workspace $(CARGO_FLAGS) --all-targets -- -D warnings
	cargo clippy --workspace $(CARGO_FLAGS) --test '*' -- -D warnings

## Checks the licences, sources and known holes of the crates, with cargo-deny.
deny:
	cargo deny check

### Long tests and measurements

## Tests every pair of states, changes and events. SEED=2 draws other cells,
## CELLS='Approval:*:Removed' selects some, and RENEW=PATH tries another binary.
crossings: setup-test build-engine-tests
	RENEW_ENGINE_TIER=required CELLS='$(or $(CELLS),pairs)' $(call tier,$(SUITE)) crossings:: --skip histories:: --nocapture

## Tests random histories from SEED on. OF=stacks selects stacks whose waits
## overlap, OF=writers programs that move with their data, OF=data a stack
## with a busy customer, OF=configs a program that rewrites its config,
## OF=sites wrong routes, OF=jobs a job, OF=web buttons, and OF=reporting hangs.
histories: setup-rest build-engine-tests
	RENEW_ENGINE_TIER=required SEEDS=$(or $(SEEDS),100) $(call tier,$(SUITE)) $(subst stacks,crossings,$(OF))::histories:: --nocapture --test-threads=1

## Runs a hundred thousand ticks of the daemon. It is part of `test-all`.
endless:
	SHARD= $(SUPERVISED) --test endless

## Runs `leases`, a hundred random rollbacks and the kill matrix: several hours.
## POINT=change:engine:3:before:all runs one point.
## RESUME=FILE records progress in FILE and resumes from it.
chaos: setup build-engine-tests $(if $(POINT)$(RESUME),,leases)
	$(if $(POINT)$(RESUME),,RENEW_ENGINE_TIER=required $(call tier,$(SUITE)) self_update::kills --nocapture)
	$(if $(POINT)$(RESUME),,RENEW_ENGINE_TIER=required SEEDS=100 $(call tier,$(SUITE)) rollback::random::random_ --nocapture)
	$(if $(POINT)$(RESUME),,RENEW_ENGINE_TIER=required STRIDE=1 $(call tier,$(SUITE)) faults::killed_in_remedy:: container::own_kills:: builds::killed:: a_tag_comes_back_after_any_kill a_failed_tag_arrives_after_any_kill an_aged_image_is_deployed_after_any_kill removal_is_finished_after_any_kill keeps_the_network_after_any_kill)
	RENEW_ENGINE_TIER=required POINT=$(POINT) RESUME=$(if $(RESUME),$(abspath $(RESUME))) $(call tier,chaos) --nocapture

## Kills the holder of a lease slot a hundred times: between its requests to etcd,
## then in a change on three hosts.
leases: setup-rest build-engine-tests
	RENEW_ENGINE_TIER=required TRIALS=$(or $(TRIALS),100) $(call tier,$(SUITE)) fleet::lease::no_slot
	RENEW_ENGINE_TIER=required TRIALS=$(or $(TRIALS),100) $(call tier,$(SUITE)) fleet::lease_rollout::

## Checks for 20 minutes that a busy daemon does not grow. MINUTES=2 is shorter.
soak: setup-rest build-engine-tests
	RENEW_ENGINE_TIER=required MINUTES=$(MINUTES) $(call tier,soak) --nocapture

## Fuzzes the parsers of untrusted input for a minute. SECONDS=600 runs longer,
## SEED=7 tries other inputs, and PARSER=manifest selects a parser.
fuzz:
	env SEED=$(or $(SEED),1) SECONDS=$(or $(SECONDS),60) PARSER=$(PARSER) $(CARGO_TEST) --test fuzz \
		-- --exact runner::parsers_accept_or_reject_any_input --nocapture

## Runs the engine tests on several engines and compose plugins, as root:
## 45 minutes for each pair on two cores. MATRIX="28.5 20.10/2.40" selects some.
matrix: setup
	scripts/matrix $(MATRIX)

## Measures time and memory against their budgets. SECTIONS="hook start" selects
## some, and ENGINE=current measures on the engine of `current`.
bench: setup-rest
	$(if $(ENGINE),scripts/matrix --bench $(ENGINE),cargo bench --profile packaged $(CARGO_FLAGS)) -- $(SECTIONS)

### Publishing

## Builds a static binary that runs on any Linux of this architecture.
release:
	scripts/release

## Builds Debian packages, tarballs, binaries and SBOMs in dist/.
## ARCH=amd64 selects one architecture.
package:
	packaging/build-deb.sh $(ARCH)

## Lets each commit of tests/golden/released/commits.txt write its state beside that
## file, unless it is there, as root. It takes RELEASED as `upgrades` does.
released-state: setup build-engine-tests
	scripts/released $(RELEASED)
	RENEW_ENGINE_TIER=required RELEASED=$(RELEASED) unshare --uts sh -c \
		'hostname node1 && exec env "$$@"' - $(call tier,released) recording::

## Builds the container image, as `renew` or IMAGE=NAME.
## BASE=NAME builds it on another image of Debian 13.
image:
	packaging/image/build

## Builds the manual as a site with search, in target/book.
book:
	scripts/book

## Draws the pictures of the manual and the README, as root: the demo and the pages.
picture: picture-page
	scripts/demo 2>&1 | scripts/picture

## Draws only the pages, in a real browser and with the host name node1.
picture-page: setup build-engine-tests
	mkdir -p target/pictures
	SCREENSHOTS=$(CURDIR)/target/pictures RENEW_ENGINE_TIER=required unshare --uts sh -c \
		'hostname node1 && exec env "$$@"' - $(call tier,$(SUITE)) live_page::a_deployment_shows fits_a_wide_screen
	cp target/pictures/mixed-1280-light.png docs/page.png
	cp target/pictures/wide.png docs/service.png

### Tools for the tests

## Compiles the tests of `test` and `test-chosen`.
build-tests:
	$(CARGO_TEST) --no-run --lib --test local --test fuzz --test repo --test api --test engine

## Compiles the engine tests, and the binary that they run unless RENEW=PATH names one.
# One command for both, so that the binary has the features that it has in all other tests.
build-engine-tests:
	cargo build --workspace $(CARGO_FLAGS) $(if $(RENEW),,--bin renew) --test engine

## Installs the tools of all tests.
# The test of a release lists the crates for another target, and `scripts/own-engine` has no network.
setup: setup-rest
	scripts/setup all
	@scripts/gitea || echo "setup: the test with a real Gitea cannot run"
	scripts/podman
	cargo fetch --locked

## Installs the part of them that the histories and the measurements need.
setup-rest:
	scripts/setup rest
	packaging/image/base
	scripts/traefik
	@packaging/image/tools || echo "setup: the tests with real sops or the compose of the image will be left out"

## Installs the tools of `test`.
setup-test:
	scripts/setup test
