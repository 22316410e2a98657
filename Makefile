# `make help` lists the targets by task. It prints the comments that start with ##, as scripts/help.awk describes.

CARGO ?= cargo
# .ci/run adds --locked.
CARGO_FLAGS ?=
# A first build is a sixth faster without it. If you edit the code, export CARGO_INCREMENTAL=1 or call cargo yourself.
export CARGO_INCREMENTAL ?= 0
# With huge pages the compiler is faster, and needs more memory. `make MALLOC_CONF= test` turns them off.
ifneq ($(wildcard /sys/kernel/mm/transparent_hugepage),)
export MALLOC_CONF ?= thp:always,metadata_thp:always
endif
# Only the command line sets this. In the environment, the name may mean something else.
POSTGRES =
# SIZE=full runs the tests with their full volumes, seeds and timers: tests/README.md.
SIZE := $(or $(SIZE),$(POSTRIDER_TEST_SIZE),small)
export POSTRIDER_TEST_SIZE = $(SIZE)
export NEXTEST_PROFILE = $(if $(filter full,$(SIZE)),full,default)
chaos failovers progress simulate upgrades: SIZE = full
# At any time, some six tests wait for a timer and use no core. The full size has bounds on time, so it runs fewer at once.
# More than 24 would exhaust PostgreSQL's connections.
CORES := $(shell nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)
THREADS := $(shell threads=$$(($(CORES) + $(if $(filter full,$(SIZE)),4,6))); echo $$((threads < 24 ? threads : 24)))
RUN_TESTS = env NEXTEST_TEST_THREADS=$(or $(NEXTEST_TEST_THREADS),$(THREADS)) RUST_TEST_THREADS=$(or $(RUST_TEST_THREADS),$(THREADS)) \
	POSTRIDER_TEST_EXAMPLES_BUILT=yes scripts/run-tests.sh
# With --workspace, the dependencies get the features that the tests need, so the tests compile none of them again.
BUILD_PROGRAM = $(CARGO) build $(CARGO_FLAGS) --workspace --bin postrider
# The lints with other features than the tests' have a folder of their own, so that they need not wait for Cargo's lock.
OTHER_BUILDS = target/other
# Tests start Python hundreds of times. Without these, it may compile each package at each start.
unexport PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX = $(CURDIR)/target/pycache

.PHONY: build-tests test-docs test-long test-on-server lint-source lint-workspace lint-features lint-packages build-benches
.PHONY: demo deb image packages test test-peers test-postgres test-postgres-18 test-install interop chaos progress upgrades fuzz simulate api bench lint clean prerequisites peers

## Start: Show deliveries being made, on a PostgreSQL of its own. The first build takes a few minutes. A bare `make` does
## this.
demo: prerequisites
	@$(BUILD_PROGRAM)
	@"$$(scripts/target-folder.sh)/debug/postrider" demo

.PHONY: help
## Start: Print this list.
help:
	@awk -f scripts/help.awk Makefile

## Test: Test every feature with PostgreSQL alone. SIZE=full has full volumes and timers, and adds test-long's tests.
## STATEMENTS=yes names the SQL that no test has run. POSTGRES=14 takes that release of PostgreSQL.
test: build-tests
	@$(if $(POSTGRES),POSTRIDER_PG_BIN=$$(scripts/postgres-of-version.sh $(POSTGRES)) && export POSTRIDER_PG_BIN &&) \
		POSTRIDER_PG_STATEMENTS=$(filter yes,$(STATEMENTS)) scripts/with-postgres.sh $(MAKE) --no-print-directory test-on-server

## Part of test.
build-tests: prerequisites
	$(CARGO) test $(CARGO_FLAGS) --workspace --no-run

## Part of test-long.
test-docs:
	$(CARGO) test $(CARGO_FLAGS) --workspace --doc

## Part of test.
test-on-server:
	@$(RUN_TESTS) $(if $(filter full,$(SIZE)),short-and-long,short)
	@$(if $(filter yes,$(STATEMENTS)),scripts/check-statements.py)

# The examples in the documentation compile while these tests wait for their timers.
## Test: Run the slow tests and the examples in the documentation.
test-long: build-tests
	@scripts/with-postgres.sh scripts/meanwhile.sh 0 test-docs $(RUN_TESTS) long

## Test: Run the tests that need third-party servers, frameworks or a browser, and install those.
test-peers: build-tests peers patroni
	@scripts/with-postgres.sh $(RUN_TESTS) peers

# test-drivers prints the table of drivers and rules of docs/rust-drivers.md. It builds the library once more, with a host's
# features.
.PHONY: test-drivers
DRIVERS = $(CARGO_FLAGS) --manifest-path tests/drivers/Cargo.toml
RUN_DRIVERS = scripts/with-postgres.sh $(CARGO) run --target-dir "$$(scripts/target-folder.sh)"
## Test: Run the manual's lines for each Rust driver, in its oldest and newest release, and for lettre, actix and Rocket.
test-drivers: prerequisites
	@scripts/install-libpq.sh
	$(RUN_DRIVERS) $(DRIVERS)
	@# The copy lies as deep as the original, so that its relative paths hold.
	scripts/oldest.py tests/drivers target/oldest-drivers sqlx08 tokio-postgres diesel diesel-async sea-orm
	$(RUN_DRIVERS) --locked --manifest-path target/oldest-drivers/Cargo.toml

# Another release of PostgreSQL cannot change these: simulations without a database, and the tests of third-party programs.
# The statements behind those programs all run in other tests too, which STATEMENTS=yes checks.
SIMULATED = kind(lib) & test(/::simulation::/)
OF_THIRD_PARTIES = test(/^(interop|patroni|manual::packages|web::(admin::jobs|api::clients))::/) \
	| test(/^scim::(django|interruptions|provision|scimmy)::|::(a_service_in_|in_a_browser|a_prometheus_that|after_one_sync_scim2)/)
test-postgres-18: VERSION = 18
## Test: Run the tests on another release of PostgreSQL, such as VERSION=14.
test-postgres test-postgres-18: build-tests peers
	binaries=$$(scripts/postgres-of-version.sh $(VERSION)) && \
		POSTRIDER_PG_BIN="$$binaries" scripts/with-postgres.sh $(RUN_TESTS) all -E 'not ($(SIMULATED) | $(OF_THIRD_PARTIES))'

# test-install packages the crates of the last commit. From the packages and from a git URL alike, outside the checkout, it
# installs the program and builds the README's example, and each must deliver. Conda provides glibc 2.28 for test-dist.
.PHONY: test-dist test-libraries test-released-packages
## Test an installation: Install from the crates and from git, and deliver. Includes the next three. Needs micromamba, mamba
## or conda.
test-install: prerequisites test-dist test-libraries test-released-packages
	scripts/with-postgres.sh python3 tests/install/run.py
## Test an installation: Deliver with each file of `make dist`, and follow the quick starts. It needs micromamba or conda.
test-dist: prerequisites peers dist
	@scripts/install-old-glibc.sh
	scripts/with-postgres.sh python3 -B tests/install/files.py target/dist
	target/peers/bin/python tests/channels/interop/packages/try_quick_starts.py target/dist

## Test an installation: Install the last commit's libraries without Rust, and use them with Jest, Next.js, pytest and
## migration tools. PROGRAM=FILE takes a built program.
test-libraries: prerequisites peers
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	scripts/with-postgres.sh python3 -B tests/install/libraries.py $(or $(PROGRAM),target/debug/postrider)
	TEST_PROGRAM="$(or $(PROGRAM),target/debug/postrider)" \
		target/peers/bin/python tests/channels/interop/packages/try_quick_starts.py --from-git

## Test an installation: Run the tests of earlier releases' packages on today's schema. Takes PROGRAM=FILE.
test-released-packages: prerequisites peers
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	scripts/with-postgres.sh python3 -B tests/install/released_packages.py $(or $(PROGRAM),target/debug/postrider)

# test-chart also needs promtool. It builds the program as `make test` does, so that nothing is compiled twice.
.PHONY: test-chart
## Test an installation: Install and upgrade the Helm chart, and deliver. Needs micromamba, mamba or conda. Takes
## PROGRAM=FILE.
test-chart: prerequisites peers
	@scripts/install-kubernetes.sh
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	scripts/with-postgres.sh python3 -B tests/chart/run.py $(or $(PROGRAM),target/debug/postrider)

## Test: Test with Apache and mod_auth_openidc, Postfix, Exim, OpenSMTPD, scim2-server and applications in Node.js.
interop: prerequisites peers
	scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --test channels -- --include-ignored interop:: scim::

.PHONY: mail-servers
mail-servers: export POSTRIDER_MAIL_SERVERS_TABLE = $(CURDIR)/target/mail-servers.md
## Test: Send mail through Debian's Postfix, Exim and OpenSMTPD, wait out their rate limits, and print the delays. Takes some
## minutes, and needs root or sudo.
mail-servers: prerequisites peers
	@: >"$$POSTRIDER_MAIL_SERVERS_TABLE"
	scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test channels -- --include-ignored interop::stock:: --test-threads=1; \
		status=$$?; cat "$$POSTRIDER_MAIL_SERVERS_TABLE"; exit $$status

## Test under faults: Fuzz the parsers of peers' input. SECONDS=600 runs longer. Needs a nightly compiler.
fuzz:
	scripts/fuzz.sh $(or $(SECONDS),20)

.PHONY: mutants
mutants: export POSTRIDER_TEST_WITHOUT_PEERS = yes
## Test under faults: Plant a sample of small faults in the code, and name those that the tests miss. SEED=2 draws another
## sample. An interrupted run continues.
mutants: prerequisites
	@scripts/with-postgres.sh python3 -B -u scripts/mutants/run.py --seed "$(or $(SEED),1)" --threads "$(THREADS)"

SIMULATE = $(CARGO) test $(CARGO_FLAGS) --release -p postrider-actors --features model --test simulation
## Test under faults: Run the actors on a model of the queue. SEEDS=100000 runs more seeds, and SEED=1234 repeats one.
simulate:
ifdef SEED
	SIMULATION_SEED=$(SEED) $(SIMULATE) replay -- --nocapture
else
	SIMULATION_SEEDS=$(or $(SEEDS),10000) $(SIMULATE) every_promise -- --nocapture --test-threads=1
endif

# The names for ONLY are those of `Nemesis` in tests/chaos/fault.rs.
## Test under faults: Break real parts for a minute, or for seven with LONG=1. SEED=N repeats a run's faults, and
## ONLY=locks,standby leaves out all others. DISTANT=1 takes a database with 25 connections that is 25 ms away,
## and twice the time.
chaos: prerequisites
	POSTRIDER_CHAOS_LONG="$(LONG)" POSTRIDER_CHAOS_SEED="$(SEED)" POSTRIDER_CHAOS_ONLY="$(ONLY)" POSTRIDER_CHAOS_DISTANT="$(DISTANT)" \
		$(CARGO) test $(CARGO_FLAGS) --workspace --test chaos -- \
		--exact nothing_is_lost_unexplained_or_out_of_order_whatever_breaks --nocapture

.PHONY: failovers patroni
## Test under faults: Fail over four Patroni clusters, and print the stalls. Takes three minutes on an idle machine.
failovers: prerequisites patroni
	POSTRIDER_FAILOVERS_LONG=1 $(CARGO) test $(CARGO_FLAGS) --workspace --test chaos -- --include-ignored patroni:: --nocapture

## Part of failovers.
patroni: peers
	@scripts/install-patroni.sh

## Test under faults: Check that the real channels make progress. SEEDS=100 takes some eight minutes on two cores.
## SEED=17,36 repeats those seeds.
progress: prerequisites
	POSTRIDER_PROGRESS_SEEDS="$(or $(SEEDS),100)" POSTRIDER_PROGRESS_SEED="$(SEED)" \
		scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test chaos -- progress::real_channels --nocapture

## Test an upgrade: Upgrade each release's database while a host logs in, and print the longest login. ROWS=5000000 needs 5
## GB in /var/tmp.
upgrades: prerequisites
	POSTRIDER_UPGRADE_ROWS="$(or $(ROWS),1000000)" POSTRIDER_PG_DURABLE=yes \
		scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --test program -- no_login_notices_an_upgrade --nocapture

.PHONY: rolling-upgrade
rolling-upgrade: FROM = c9a8c7d9
## Test an upgrade: Replace two replicas of the commit FROM, by default 0.7.0, under load. Takes a minute after the builds. OLD=FILE and
## NEW=FILE take built programs.
rolling-upgrade: prerequisites
	$(if $(NEW),,$(BUILD_PROGRAM))
	@old=$$($(if $(OLD),echo "$(OLD)",scripts/build-commit.sh "$(FROM)")) && \
		PYTHONPATH=tests/chart:benches/capacity POSTRIDER_PG_DURABLE=yes \
		scripts/with-postgres.sh python3 -B tests/rolling_upgrade/run.py "$$old" "$(or $(NEW),target/debug/postrider)"

# bench prints the figures of docs/performance.md. It needs two cores that do nothing else.
BENCH = $(CARGO) bench $(CARGO_FLAGS) --workspace --bench figures
## Measure: Compare with graphile-worker and bare SQL, for over half an hour. ONLY=live,one_key chooses cases, and ROUNDS=1
## SCALE=0.1 is a quick look.
bench: prerequisites
	@scripts/install-bench-peers.sh "$(ONLY)"
	$(BENCH) --no-run
	PATH="$$(scripts/find-postgres.sh):$$PATH" POSTRIDER_PG_DURABLE=yes POSTRIDER_BENCH_ONLY="$(ONLY)" \
		POSTRIDER_BENCH_SCALE="$(SCALE)" POSTRIDER_BENCH_ROUNDS="$(ROUNDS)" \
		scripts/with-postgres.sh $(BENCH) --quiet

# The other benchmarks of benches/README.md measure the release program. PROGRAM=FILE measures one that is already built.
.PHONY: measured-program capacity history large-mail limited-relay distant-database scim-sync search
MEASURED = $(or $(PROGRAM),target/release/postrider)
WITH_POSTGRES = GLIBC_TUNABLES="$${GLIBC_TUNABLES:-}" PATH="$$(scripts/find-postgres.sh):$$PATH" scripts/with-postgres.sh
## Part of capacity.
measured-program: prerequisites
	$(if $(PROGRAM),,$(CARGO) build $(CARGO_FLAGS) --release --bin postrider)

## Measure: The tables of docs/scaling.md, in four minutes on two idle cores. This and the next six take PROGRAM=FILE.
capacity: measured-program
	@POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) python3 -B benches/capacity/run.py $(MEASURED)

## Measure: WAL and buffers of messages, `erase` and cleanup beside a week of history. ROWS=N replaces its million rows.
history: measured-program
	@PYTHONPATH=benches:benches/capacity POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) \
		python3 -B benches/history/run.py $(MEASURED) $(if $(ROWS),--rows $(ROWS))

## Measure: Memory, and the delay of small mail, while 200 mails of 10 MB go out.
large-mail: measured-program
	@$(WITH_POSTGRES) python3 -B benches/large_mail.py $(MEASURED)

## Measure: The delay of password resets beside a newsletter, at four relays with limits.
limited-relay: measured-program
	@$(WITH_POSTGRES) python3 -B benches/limited_relay.py $(MEASURED)

## Measure: Recovery after an outage, round trips and connections, at a database that is 25 ms away.
distant-database: measured-program
	@$(WITH_POSTGRES) python3 -B benches/distant_database.py $(MEASURED)

## Measure: Requests and memory of `scim sync`. USERS="N ..." replaces the sizes of 10,000 and 100,000 users.
scim-sync: measured-program
	@$(WITH_POSTGRES) python3 -B benches/scim_sync.py $(MEASURED) $(USERS)

## Measure: The time of each kind of search, and the cost of its indexes. ROWS=N replaces the 5 million deliveries.
search: measured-program
	@POSTRIDER_PG_STATEMENTS=yes $(WITH_POSTGRES) benches/search/run.sh $(MEASURED) $(ROWS)

# api also fails on a public item that no list names, and on a new exhaustive type. It runs rustdoc once, on the crates that
# `make test` built. KEEP replaces the lists only after the comparisons have passed, so it loses no promise.
RELEASES = tests/data/releases
LISTS = openapi python node
## Check: Compare the crates, the HTTP API and the packages with earlier releases. RENEW=yes promises new public items, and
## KEEP=VERSION adds a new release to the lists.
api: prerequisites peers
	@rm -rf target/api && mkdir -p target/api/lists
	@POSTRIDER_API_FOLDER="$(CURDIR)/target/api" RUSTDOC="$(CURDIR)/scripts/rustdoc-json.sh" \
		$(CARGO) test $(CARGO_FLAGS) --workspace --exclude postrider-test-support --doc
	@python3 scripts/api.py target/api >target/api/lists/now.api
	@POSTRIDER_OPENAPI_FILE="$(CURDIR)/target/api/lists/openapi.json" \
		scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test program upgrade::openapi::
	@python3 scripts/interfaces/openapi.py target/api/lists/openapi.json >target/api/lists/now.openapi
	@target/peers/bin/python scripts/interfaces/python_package.py packaging/python >target/api/lists/now.python
	@node scripts/interfaces/node_package.mjs packaging/node >target/api/lists/now.node
	@python3 scripts/interfaces/exhaustive.py target/api/lists $(RELEASES)
	@python3 scripts/api.py target/api $(RELEASES)/*.api.gz
	@python3 scripts/interfaces/compare.py target/api/lists $(addprefix $(RELEASES)/all.,$(LISTS))
	@$(if $(KEEP),gzip --best --no-name <target/api/lists/now.api >$(RELEASES)/$(KEEP).api.gz)
	@for list in $(if $(KEEP),$(LISTS)); do cp target/api/lists/now.$$list $(RELEASES)/all.$$list || exit 1; done
	@python3 scripts/interfaces/unreleased.py target/api/lists $(RELEASES) tests/data/unreleased $(if $(KEEP)$(RENEW),--renew)

.PHONY: openapi
## Renew generated files: docs/openapi.json, after a change of the HTTP API.
openapi: prerequisites
	POSTRIDER_RENEW_OPENAPI=yes scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test program web::api::openapi::

.PHONY: schema
## Renew generated files: migrations/schema and the SQL of Django's migration, after a change of a migration or an SQL
## function.
schema: prerequisites
	POSTRIDER_RENEW_SCHEMA=yes scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test database schema::overview::

.PHONY: scorecard
## Renew generated files: tests/scorecard.md, after a change of a rule or of a simulated world.
scorecard: prerequisites
	POSTRIDER_RENEW_SCORECARD=yes scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --lib --test program -- \
		--include-ignored the_scorecard_is_up_to_date

## Check: Run the four targets that start with lint-.
lint: lint-source lint-workspace lint-features lint-packages

SHELL_SCRIPTS = scripts/*.sh tests/channels/interop/*.sh tests/channels/interop/stock/*.sh .ci/run
## Check: Format, imports, links, scripts and licences.
lint-source: prerequisites
	$(CARGO) fmt --all --check
	$(CARGO) fmt --manifest-path fuzz/Cargo.toml --check
	$(CARGO) fmt --manifest-path tests/drivers/Cargo.toml --check
	@# The engine must not depend on a database, HTTP or mail.
	@if $(CARGO) tree $(CARGO_FLAGS) -p postrider-actors -e normal --prefix none | grep -E '^(sqlx|hyper|axum|rustls)'; then \
		echo "postrider-actors must not depend on these" >&2; exit 1; fi
	@scripts/check-features.sh
	@awk -v check=yes -f scripts/help.awk Makefile
	@python3 scripts/check-imports.py
	@python3 scripts/check-queue.py
	@python3 scripts/check-docs.py
	@for script in $(SHELL_SCRIPTS); do bash -n "$$script" || exit 1; done
	@if command -v shellcheck >/dev/null; then shellcheck $(SHELL_SCRIPTS); fi
	scripts/cargo-deny.sh $(CARGO_FLAGS) check --hide-inclusion-graph bans licenses sources

## Check: The book, the packages for Python and Node.js, and the scripts in those languages.
lint-packages: peers
	@target/peers/bin/mdbook build
	scripts/check-packages.sh

# .ci/run does not need this: its builds run Clippy, and `make api` has rustdoc's lints.
## Check: Clippy and rustdoc.
lint-workspace: prerequisites
	$(CARGO) clippy $(CARGO_FLAGS) --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(CARGO_FLAGS) --workspace --no-deps
	$(CARGO) clippy $(DRIVERS) --target-dir $(OTHER_BUILDS) -- -D warnings

## Check: Compile the benchmarks, which no test does.
build-benches: prerequisites
	$(CARGO) build $(CARGO_FLAGS) --workspace --bench figures

# lint-features takes the oldest dependencies that Cargo.toml allows. The other targets use those of Cargo.lock.
# sqlx's macros need these crates compiled, and no test runs them.
UNOPTIMIZED = $(foreach crate,tokio sqlx-core sqlx-postgres,--config profile.dev.package.$(crate).opt-level=0)
ON_OLDEST = $(CARGO) clippy $(UNOPTIMIZED) --locked --manifest-path target/oldest/Cargo.toml -p postrider --no-default-features
lint-features: export CARGO_TARGET_DIR = $(CURDIR)/$(OTHER_BUILDS)
## Check: Compile each feature against the oldest dependencies.
lint-features: prerequisites
	scripts/oldest.py . target/oldest
	$(ON_OLDEST) -- -D warnings
	$(ON_OLDEST) --features embed -- -D warnings
	$(ON_OLDEST) --features http,ractor-cluster -- -D warnings
	$(ON_OLDEST) --features service,ractor-async-trait -- -D warnings
	$(ON_OLDEST) --features cli,ractor-async-trait,ractor-cluster,ractor/monitors,ractor/output-port-v2 -- -D warnings
	@# Nothing else here compiles the fuzz targets. This needs no nightly compiler, and no libFuzzer, because it links nothing.
	CUSTOM_LIBFUZZER_PATH=/dev/null RUSTC_WRAPPER="$(CURDIR)/scripts/rustc-fuzzing.sh" \
		$(CARGO) clippy $(CARGO_FLAGS) --manifest-path fuzz/Cargo.toml -- -D warnings

# Neither `make lint` nor .ci/run includes these four. .github/workflows/ci.yml does.
.PHONY: check-oldest-rust check-macos check-advisories check-workflows
## Check: Build the program with the oldest Rust that Cargo.toml allows. Needs micromamba, mamba or conda.
check-oldest-rust:
	scripts/oldest-cargo.sh build --locked --workspace --bin postrider
	target/oldest-rust/debug/postrider --version

## Check: Type-check the library, the program and tests/support for macOS, on Linux. Needs micromamba, mamba or conda.
check-macos:
	scripts/check-macos.sh

## Check: Look up Cargo.lock in RustSec's security advisories, which it downloads.
check-advisories:
	scripts/cargo-deny.sh $(CARGO_FLAGS) check advisories

## Check: Lint .github/workflows. Needs actionlint, or micromamba, mamba or conda.
check-workflows:
	scripts/actionlint.sh

# docs/install.md describes the files.
.PHONY: dist
BUILT_PROGRAM = $(if $(PROGRAM),echo "$(PROGRAM)",scripts/build-program.sh)
## Pack: Build the files of a release in target/dist, with an optimised program. This takes long. PROGRAM=FILE packs a built
## program.
dist:
	@program=$$($(BUILT_PROGRAM)) && rm -rf target/dist && scripts/dist.sh "$$program" target/dist

## Pack: Build only the Debian package, the OCI image, or the wheels and npm tarballs, in target/package. PROGRAM=FILE packs a built program.
deb image packages:
	@program=$$($(BUILT_PROGRAM)) && scripts/dist.sh "$$program" target/package $(subst packages,python node,$@)

## Start: Delete all builds.
clean:
	$(CARGO) clean

## Part of test.
prerequisites:
	@scripts/install-prerequisites.sh

## Test: Only install the programs of test-peers, and mdbook.
peers:
	@scripts/install-test-peers.sh
