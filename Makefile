# Targets: make demo, dist, deb, image, packages, test, test-peers, test-postgres, test-install, interop, chaos, progress,
# upgrades, rolling-upgrade, simulate, fuzz, api, bench, capacity, history, large-mail, limited-relay, scim-sync, search,
# lint, clean.

CARGO ?= cargo
# .ci/run adds --locked.
CARGO_FLAGS ?=
# A first build is a sixth faster without it. If you edit the code, export CARGO_INCREMENTAL=1 or call cargo yourself.
export CARGO_INCREMENTAL ?= 0
# SIZE=full runs the tests with their full volumes, seeds and timers: tests/README.md.
SIZE := $(or $(SIZE),$(POSTRIDER_TEST_SIZE),small)
export POSTRIDER_TEST_SIZE = $(SIZE)
export NEXTEST_PROFILE = $(if $(filter full,$(SIZE)),full,default)
chaos failovers progress simulate upgrades: SIZE = full
# At any time, some six tests wait for a timer and use no core. The full size has bounds on time, so it runs fewer at once.
THREADS := $(shell echo $$(($$(nproc) + $(if $(filter full,$(SIZE)),4,6))))
export NEXTEST_TEST_THREADS ?= $(THREADS)
export RUST_TEST_THREADS ?= $(THREADS)
# With --workspace, the dependencies get the features that the tests need, so the tests compile none of them again.
BUILD_PROGRAM = $(CARGO) build $(CARGO_FLAGS) --workspace --bin postrider
# Builds with other features than the tests' have a folder of their own, so that they need not wait for Cargo's lock.
OTHER_BUILDS = target/other
NEXTEST := $(shell command -v cargo-nextest 2>/dev/null)
ifdef NEXTEST
RUN_TESTS = $(CARGO) nextest run $(CARGO_FLAGS) --workspace
# Without the tests of third-party programs that another release of PostgreSQL cannot change. The statements behind them
# are in the other suites.
ON_POSTGRES = -E 'not test(/^(interop|patroni|manual::(hosts|packages)|web::page::jobs)::|::(in_a_browser|a_prometheus_that)/)'
else
RUN_TESTS = $(CARGO) test $(CARGO_FLAGS) --workspace --lib --bins --tests --no-fail-fast
endif
# Tests start Python hundreds of times. Without these, it may compile each package at each start.
unexport PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX = $(CURDIR)/target/pycache

.PHONY: test-docs test-long test-on-server lint-source lint-workspace lint-features lint-packages build-benches other-builds
.PHONY: demo deb image packages test test-peers test-postgres test-postgres-18 test-install interop chaos progress upgrades fuzz simulate api bench lint clean prerequisites peers

# Starts its own PostgreSQL and shows deliveries being made. The first build takes a few minutes.
demo: prerequisites
	@$(BUILD_PROGRAM)
	@"$$(scripts/target-folder.sh)/debug/postrider" demo

# The files of a release, in target/dist: docs/install.md. It makes an optimised build, which takes long.
# PROGRAM=FILE packs a program that is already built.
.PHONY: dist
BUILT_PROGRAM = $(if $(PROGRAM),echo "$(PROGRAM)",scripts/build-program.sh)
dist:
	@program=$$($(BUILT_PROGRAM)) && rm -rf target/dist && scripts/dist.sh "$$program" target/dist

# Parts of `make dist`, in target/package: the Debian package, the OCI image, or the wheels and the npm tarballs.
deb image packages:
	@program=$$($(BUILT_PROGRAM)) && scripts/dist.sh "$$program" target/package $(subst packages,python node,$@)

PEER_TESTS = $(shell grep '^[a-z]' tests/peers/tests.txt)
LONG_TESTS = $(shell grep '^[a-z]' tests/long.txt)
WITHOUT_PEERS = -- $(addprefix --skip ,$(PEER_TESTS))

# Tests every feature with PostgreSQL alone, and installs nothing else. SIZE=full adds the tests of tests/long.txt.
# STATEMENTS=yes also names each statement in src that no test has run. It needs Python, and slows the tests by a tenth.
test test-long: export POSTRIDER_TEST_WITHOUT_PEERS = yes
test: prerequisites
	$(CARGO) test $(CARGO_FLAGS) --workspace --no-run
	@POSTRIDER_PG_STATEMENTS=$(filter yes,$(STATEMENTS)) scripts/with-postgres.sh $(MAKE) --no-print-directory test-on-server

test-docs:
	$(CARGO) test $(CARGO_FLAGS) --workspace --doc

# Every TLS client would parse all of the machine's roots. The tests bring their own, so any one certificate will do here.
test-on-server test-long: export SSL_CERT_FILE = $(CURDIR)/tests/data/keys/refused_certificate.pem
test-on-server test-long: export SSL_CERT_DIR =
test-on-server test-long test-postgres test-postgres-18: export POSTRIDER_TEST_EXAMPLES_BUILT = yes
test-on-server:
	@$(RUN_TESTS) $(WITHOUT_PEERS) $(if $(filter full,$(SIZE)),,$(addprefix --skip ,$(LONG_TESTS)))
	@$(if $(filter yes,$(STATEMENTS)),scripts/check-statements.py)

# The examples in the documentation compile while these tests wait for their timers.
test-long: prerequisites
	$(CARGO) test $(CARGO_FLAGS) --workspace --no-run
	@scripts/with-postgres.sh scripts/meanwhile.sh 0 test-docs $(RUN_TESTS) $(WITHOUT_PEERS) $(LONG_TESTS)

# Runs the other tests. It installs third-party servers, frameworks and a browser: see scripts/install-test-peers.sh.
test-peers: prerequisites peers patroni
	@scripts/with-postgres.sh $(RUN_TESTS) -- $(PEER_TESTS)

# Runs the lines of docs/rust-drivers.md with the newest and the oldest release of each driver, and prints the table of drivers
# and rules. It also runs the manual's lines for lettre, actix and Rocket. It builds the library once more, with a host's features.
.PHONY: test-drivers build-drivers build-both-drivers
# .ci/run may still be building them in the background, and both builds write the same file.
DRIVERS_LOCK = flock target/drivers.lock
DRIVERS = $(CARGO_FLAGS) --manifest-path tests/drivers/Cargo.toml
test-drivers: build-drivers
	@$(DRIVERS_LOCK) scripts/with-postgres.sh $(OTHER_BUILDS)/postrider-drivers-newest
	@$(DRIVERS_LOCK) scripts/with-postgres.sh $(OTHER_BUILDS)/postrider-drivers-oldest
build-drivers: prerequisites
	@mkdir -p target && $(DRIVERS_LOCK) $(MAKE) --no-print-directory build-both-drivers
build-both-drivers:
	@scripts/install-libpq.sh
	$(CARGO) build $(DRIVERS) --target-dir $(OTHER_BUILDS)
	@cp $(OTHER_BUILDS)/debug/postrider-drivers $(OTHER_BUILDS)/postrider-drivers-newest
	@# The copy lies as deep as the original, so that its relative paths hold.
	scripts/oldest.py tests/drivers target/oldest-drivers sqlx08 tokio-postgres diesel diesel-async sea-orm
	$(CARGO) build --locked --manifest-path target/oldest-drivers/Cargo.toml --target-dir $(OTHER_BUILDS)
	@cp $(OTHER_BUILDS)/debug/postrider-drivers $(OTHER_BUILDS)/postrider-drivers-oldest

# Runs the suites that use a database on another release of PostgreSQL: make test-postgres VERSION=14
test-postgres-18: VERSION = 18
test-postgres test-postgres-18: prerequisites peers
	$(if $(NEXTEST),,$(CARGO) build $(CARGO_FLAGS) --workspace --examples)
	binaries=$$(scripts/postgres-of-version.sh $(VERSION)) && \
		POSTRIDER_PG_BIN="$$binaries" scripts/with-postgres.sh $(RUN_TESTS) $(ON_POSTGRES)

# Packages the crates of the last commit. From the packages and from a git URL alike, outside the checkout, it installs
# the program and builds the README's example, and each must deliver. So must the program in each file of `make dist`, and
# in the quick starts. It needs micromamba, mamba or conda for glibc 2.28. `make test-dist` runs only that second half.
.PHONY: test-dist test-libraries test-released-packages
test-install: prerequisites test-dist test-libraries test-released-packages
	scripts/with-postgres.sh python3 tests/install/run.py
test-dist: prerequisites peers dist
	@scripts/install-old-glibc.sh
	scripts/with-postgres.sh python3 -B tests/install/files.py target/dist
	target/peers/bin/python tests/channels/interop/packages/try_quick_starts.py target/dist

# Another part of test-install, without a release build. It installs the libraries from the last commit without Rust, and uses
# them with Jest, Next.js, pytest and migration tools from their registries. PROGRAM=FILE takes a program that is already built.
test-libraries: prerequisites peers
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	scripts/with-postgres.sh python3 -B tests/install/libraries.py $(or $(PROGRAM),target/debug/postrider)
	TEST_PROGRAM="$(or $(PROGRAM),target/debug/postrider)" \
		target/peers/bin/python tests/channels/interop/packages/try_quick_starts.py --from-git

# Another part of test-install. It takes the packages of earlier releases from git, and runs their own tests on today's schema.
# PROGRAM=FILE takes a program that is already built.
test-released-packages: prerequisites peers
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	scripts/with-postgres.sh python3 -B tests/install/released_packages.py $(or $(PROGRAM),target/debug/postrider)

# Installs and upgrades the Helm chart against a Kubernetes API server, and runs its pods as processes. It needs micromamba,
# mamba or conda, and promtool. It builds the program as `make test` does, so that nothing is compiled twice. PROGRAM=FILE
# tests a program that is already built.
.PHONY: test-chart
test-chart: prerequisites peers
	@scripts/install-kubernetes.sh
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	scripts/with-postgres.sh python3 -B tests/chart/run.py $(or $(PROGRAM),target/debug/postrider)

# Tests with third-party servers, started for each test: Apache with mod_auth_openidc, Postfix, Exim, scim2-server, and
# applications in Node.js.
interop: prerequisites peers
	scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --test channels -- interop:: scim::

# Fuzzes input from peers and third parties: URLs, addresses, HTTP answers, SMTP replies, Retry-After. For longer: make
# fuzz SECONDS=600
fuzz:
	scripts/fuzz.sh $(or $(SECONDS),20)

# Runs the actors on a model of the queue with faults, for many seeds: make simulate SEEDS=100000. To repeat one seed:
# make simulate SEED=1234
SIMULATE = $(CARGO) test $(CARGO_FLAGS) --release -p postrider-actors --features model --test simulation
simulate:
ifdef SEED
	SIMULATION_SEED=$(SEED) $(SIMULATE) replay -- --nocapture
else
	SIMULATION_SEEDS=$(or $(SEEDS),10000) $(SIMULATE) every_promise -- --nocapture --test-threads=1
endif

# Breaks everything that can break, and checks the results. It takes about a minute, and some seven with LONG=1. SEED=...
# repeats a script with the same faults at the same times, but not the same interleaving. ONLY=locks,standby runs only
# these faults; the names are those of `Nemesis` in tests/chaos/fault.rs.
chaos: prerequisites
	POSTRIDER_CHAOS_LONG="$(LONG)" POSTRIDER_CHAOS_SEED="$(SEED)" POSTRIDER_CHAOS_ONLY="$(ONLY)" \
		$(CARGO) test $(CARGO_FLAGS) --test chaos -- \
		--exact nothing_is_lost_unexplained_or_out_of_order_whatever_breaks --nocapture

# Takes four Patroni clusters through a switchover, a kill and a silent primary, and prints the table of tests/README.md. It
# takes about three minutes. Its bounds need a machine that does little else.
.PHONY: failovers patroni
failovers: prerequisites patroni
	POSTRIDER_FAILOVERS_LONG=1 $(CARGO) test $(CARGO_FLAGS) --workspace --test chaos -- patroni:: --nocapture

patroni: peers
	@scripts/install-patroni.sh

# Runs the real channels under seeded combinations of features and faults, and names each violation with its seed. 100
# seeds take about four minutes. SEED=... repeats one. Its bounds need a machine that does nothing else.
progress: prerequisites
	POSTRIDER_PROGRESS_SEEDS="$(or $(SEEDS),100)" POSTRIDER_PROGRESS_SEED="$(SEED)" \
		scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --test chaos -- progress::real_channels --nocapture

# Upgrades a database of each release while a host logs in, and prints the longest login: make upgrades ROWS=5000000. That
# size needs 5 GB in /var/tmp.
upgrades: prerequisites
	POSTRIDER_UPGRADE_ROWS="$(or $(ROWS),1000000)" POSTRIDER_PG_DURABLE=yes \
		scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --test program -- no_login_notices_an_upgrade --nocapture

# Replaces two replicas of an earlier release while hosts log in, and checks that every message arrives. It takes under a
# minute, after building the commit FROM from git. OLD=FILE and NEW=FILE use programs that are already built.
.PHONY: rolling-upgrade
rolling-upgrade: FROM = 5d12e26c
rolling-upgrade: prerequisites
	$(if $(NEW),,$(BUILD_PROGRAM))
	@old=$$($(if $(OLD),echo "$(OLD)",scripts/build-commit.sh "$(FROM)")) && \
		PYTHONPATH=tests/chart:benches/capacity POSTRIDER_PG_DURABLE=yes \
		scripts/with-postgres.sh python3 -B tests/rolling_upgrade/run.py "$$old" "$(or $(NEW),target/debug/postrider)"

# Measures the cost of Postrider beside bare SQL and other queues on the same PostgreSQL: docs/performance.md. It takes
# half an hour on two cores that do nothing else, after the build. make bench ONLY=drain,ceiling runs some cases,
# SCALE=0.1 is a quick look, and FULL=1 adds the cases scale and soak.
BENCH = $(CARGO) bench $(CARGO_FLAGS) --bench figures
bench: prerequisites
	@scripts/install-bench-peers.sh "$(ONLY)"
	$(BENCH) --no-run
	PATH="$$(scripts/find-postgres.sh):$$PATH" POSTRIDER_PG_DURABLE=yes POSTRIDER_BENCH_ONLY="$(ONLY)" \
		POSTRIDER_BENCH_SCALE="$(SCALE)" POSTRIDER_BENCH_ROUNDS="$(ROUNDS)" POSTRIDER_BENCH_FULL="$(FULL)" \
		scripts/with-postgres.sh $(BENCH) --quiet

# The other benchmarks of benches/README.md measure the release program. PROGRAM=FILE measures one that is already built.
.PHONY: measured-program capacity history large-mail limited-relay scim-sync search
MEASURED = $(or $(PROGRAM),target/release/postrider)
WITH_POSTGRES = PATH="$$(scripts/find-postgres.sh):$$PATH" scripts/with-postgres.sh
measured-program: prerequisites
	$(if $(PROGRAM),,$(CARGO) build $(CARGO_FLAGS) --release --bin postrider)

# Prints the two tables of docs/scaling.md. It takes four minutes on two cores that do nothing else, after the build.
capacity: measured-program
	@POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) python3 -B benches/capacity/run.py $(MEASURED)

# Prints the WAL and the buffers of messages, `erase` and cleanup beside a week of history. ROWS=N replaces its million rows.
history: measured-program
	@PYTHONPATH=benches:benches/capacity POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) \
		python3 -B benches/history/run.py $(MEASURED) $(if $(ROWS),--rows $(ROWS))

# Prints the memory of `serve`, and the delay of small mail, while 200 mails of 10 MB go out.
large-mail: measured-program
	@$(WITH_POSTGRES) python3 -B benches/large_mail.py $(MEASURED)

# Prints the delay of password resets beside a newsletter, at four relays with limits.
limited-relay: measured-program
	@$(WITH_POSTGRES) python3 -B benches/limited_relay.py $(MEASURED)

# Prints the requests and the memory of `scim sync`. USERS="N ..." replaces the sizes of 10,000 and 100,000 users.
scim-sync: measured-program
	@$(WITH_POSTGRES) python3 -B benches/scim_sync.py $(MEASURED) $(USERS)

# Prints the time of each kind of search, and the cost of its indexes. ROWS=N replaces the 5 million deliveries.
search: measured-program
	@POSTRIDER_PG_STATEMENTS=yes $(WITH_POSTGRES) benches/search/run.sh $(MEASURED) $(ROWS)

# Lists what no longer works for users of earlier releases: in the crates, in the HTTP API, and in the packages for Python
# and Node.js. It also fails on a public item that no list names: make api RENEW=yes adds it to tests/data/unreleased.
# make api KEEP=NAME writes the lists of a new release. It runs rustdoc once, on the crates that `make test` built.
RELEASES = tests/data/releases
LISTS = openapi python node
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
	@for list in $(if $(KEEP),api $(LISTS)); do cp target/api/lists/now.$$list $(RELEASES)/$(KEEP).$$list || exit 1; done
	@python3 scripts/api.py target/api $(RELEASES)/*.api
	@python3 scripts/interfaces/compare.py target/api/lists $(addprefix $(RELEASES)/*.,$(LISTS))
	@python3 scripts/interfaces/unreleased.py target/api/lists $(RELEASES) tests/data/unreleased $(if $(KEEP)$(RENEW),--renew)

# Renews docs/openapi.json after a change of the HTTP API.
.PHONY: openapi
openapi: prerequisites
	POSTRIDER_RENEW_OPENAPI=yes scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test program api::document::

# Renews the files in migrations/schema, and the SQL of Django's migration.
.PHONY: schema
schema: prerequisites
	POSTRIDER_RENEW_SCHEMA=yes scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test database schema::overview::

lint: lint-source lint-workspace lint-features lint-packages

lint-source: prerequisites
	$(CARGO) fmt --all --check
	$(CARGO) fmt --manifest-path fuzz/Cargo.toml --check
	$(CARGO) fmt --manifest-path benches/peers/rust/Cargo.toml --check
	$(CARGO) fmt --manifest-path tests/drivers/Cargo.toml --check
	@# The engine must not depend on a database, HTTP or mail.
	@if $(CARGO) tree $(CARGO_FLAGS) -p postrider-actors -e normal --prefix none | grep -E '^(sqlx|hyper|axum|rustls)'; then \
		echo "postrider-actors must not depend on these" >&2; exit 1; fi
	@scripts/check-features.sh
	@python3 scripts/check-imports.py
	@python3 scripts/check-queue.py
	@python3 scripts/check-docs.py
	@for script in scripts/*.sh tests/channels/interop/*.sh .ci/run; do bash -n "$$script" || exit 1; done
	@if command -v shellcheck >/dev/null; then shellcheck scripts/*.sh tests/channels/interop/*.sh .ci/run; fi
	scripts/cargo-deny.sh $(CARGO_FLAGS) check --hide-inclusion-graph bans licenses sources

lint-packages: peers
	@target/peers/bin/mdbook build
	scripts/check-packages.sh

# .ci/run does not need this: its builds run Clippy, and `make api` has rustdoc's lints.
lint-workspace: prerequisites
	$(CARGO) clippy $(CARGO_FLAGS) --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(CARGO_FLAGS) --workspace --no-deps
	$(CARGO) clippy $(DRIVERS) --target-dir $(OTHER_BUILDS) -- -D warnings

# No test compiles the benchmarks.
build-benches: prerequisites
	$(CARGO) build $(CARGO_FLAGS) --workspace --bench figures

other-builds: build-drivers lint-features

# Compiles what a host gets with each feature, against the oldest dependencies that Cargo.toml allows. The other targets use
# those of Cargo.lock.
ON_OLDEST = $(CARGO) clippy --locked --manifest-path target/oldest/Cargo.toml -p postrider --no-default-features
lint-features: export CARGO_TARGET_DIR = $(CURDIR)/$(OTHER_BUILDS)
lint-features: prerequisites
	scripts/oldest.py . target/oldest
	$(ON_OLDEST) -- -D warnings
	$(ON_OLDEST) --features embed -- -D warnings
	$(ON_OLDEST) --features http,ractor-cluster -- -D warnings
	$(ON_OLDEST) --features service,ractor-async-trait -- -D warnings
	$(ON_OLDEST) --features cli,ractor-async-trait,ractor-cluster,ractor/monitors,ractor/output-port-v2 -- -D warnings
	@# Nothing else here compiles the fuzz targets. This needs no nightly compiler.
	RUSTC_WRAPPER="$(CURDIR)/scripts/rustc-fuzzing.sh" $(CARGO) clippy $(CARGO_FLAGS) --manifest-path fuzz/Cargo.toml -- -D warnings

clean:
	$(CARGO) clean

prerequisites:
	@scripts/install-prerequisites.sh

peers:
	@scripts/install-test-peers.sh
