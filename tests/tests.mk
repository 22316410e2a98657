# The parts of `make test`, and the tests that are not daily work.

.PHONY: prerequisites peers build-tests build-and-install test-docs test-on-server test-drivers test-postgres test-postgres-18 interop
.PHONY: mail-servers fuzz mutants simulate failovers patroni progress upgrades rolling-upgrade

## Part of test.
prerequisites:
	@scripts/install/prerequisites.sh

## Test: Only install the programs of test-peers, and mdbook.
peers:
	@scripts/install/test-peers.sh

## Part of test.
build-tests: prerequisites
	$(CARGO) test $(CARGO_FLAGS) --workspace --no-run

## Test: Build the tests, and meanwhile install the programs of test-peers.
build-and-install: prerequisites
	@scripts/make/meanwhile.sh patroni $(MAKE) --no-print-directory build-tests

## Part of test-long.
test-docs:
	$(CARGO) test $(CARGO_FLAGS) --workspace --doc

## Part of test.
test-on-server:
	@$(RUN_TESTS) $(if $(filter full,$(SIZE)),short-and-long,short)
	@$(if $(filter yes,$(STATEMENTS)),scripts/check/statements.py)

# test-drivers prints the table of drivers and rules of docs/rust-tasks.md. It builds the library once more, with a host's
# features.
DRIVERS = $(CARGO_FLAGS) --manifest-path tests/drivers/Cargo.toml
RUN_DRIVERS = scripts/with-postgres.sh $(CARGO) run --target-dir "$$(scripts/make/target-folder.sh)"
## Test: Run the manual's lines for each Rust driver, in its oldest and newest release, and for lettre, actix and Rocket.
test-drivers: prerequisites
	@scripts/install/libpq.sh
	$(RUN_DRIVERS) $(DRIVERS)
	@# The copy lies as deep as the original, so that its relative paths hold.
	scripts/check/oldest.py tests/drivers target/oldest-drivers sqlx08 tokio-postgres diesel diesel-async sea-orm
	$(RUN_DRIVERS) --locked --manifest-path target/oldest-drivers/Cargo.toml

# test-postgres skips simulations without a database, and the tests of third-party programs. Django 6.1 even refuses PostgreSQL 14.
# The statements behind those programs all run in other tests too, which STATEMENTS=yes checks. Only nextest
# can leave them out.
SIMULATED = kind(lib) & test(/::simulation::/)
OF_THIRD_PARTIES = test(/^(interop|patroni|manual::packages|web::(admin::jobs|api::clients))::/) \
	| test(/^scim::(django|interruptions|provision|real_servers|scimmy)::|::(a_service_in_|in_a_browser|a_prometheus_that|after_one_sync_scim2)/) \
	| test(/::shapes::mail_from_common_libraries_/)
test-postgres-18: VERSION = 18
## Test: Run the tests on another release of PostgreSQL, such as VERSION=14.
test-postgres test-postgres-18: build-tests peers patroni
	binaries=$$(scripts/install/postgres-of-version.sh $(VERSION)) && \
		POSTRIDER_PG_BIN="$$binaries" scripts/with-postgres.sh $(RUN_TESTS) all -E 'not ($(SIMULATED) | $(OF_THIRD_PARTIES))'

## Test: Test with Apache and mod_auth_openidc, Postfix, Exim, OpenSMTPD, five SCIM servers and applications in Node.js.
interop: prerequisites peers
	scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --test channels -- --include-ignored interop:: scim::

mail-servers: export POSTRIDER_MAIL_SERVERS_TABLE = $(CURDIR)/target/mail-servers.md
## Test: Send mail through Debian's Postfix, Exim and OpenSMTPD, wait out their rate limits, and print the delays. Takes some
## minutes, and needs root or sudo.
mail-servers: prerequisites peers
	@: >"$$POSTRIDER_MAIL_SERVERS_TABLE"
	scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test channels -- --include-ignored interop::stock:: --test-threads=1; \
		status=$$?; cat "$$POSTRIDER_MAIL_SERVERS_TABLE"; exit $$status

## Test under faults: Fuzz the parsers of peers' input. SECONDS=600 runs longer. Needs a nightly compiler.
fuzz:
	scripts/test/fuzz.sh $(or $(SECONDS),20)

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

## Test under faults: Fail over four Patroni clusters, and print the stalls. Takes three minutes on an idle machine.
failovers: prerequisites patroni
	POSTRIDER_FAILOVERS_LONG=1 $(CARGO) test $(CARGO_FLAGS) --workspace --test chaos -- --include-ignored patroni:: --nocapture

## Part of failovers.
patroni: peers
	@scripts/install/patroni.sh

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

rolling-upgrade: FROM = 2355788c
## Test an upgrade: Replace two replicas of the commit FROM, by default 0.12.0, under load. Takes a minute after the builds. OLD=FILE and
## NEW=FILE take built programs.
rolling-upgrade: prerequisites
	$(if $(NEW),,$(BUILD_PROGRAM))
	@old=$$($(if $(OLD),echo "$(OLD)",scripts/test/build-commit.sh "$(FROM)")) && \
		PYTHONPATH=tests/chart:benches/capacity POSTRIDER_PG_DURABLE=yes \
		scripts/with-postgres.sh python3 -B tests/rolling_upgrade/run.py "$$old" "$(or $(NEW),target/debug/postrider)"
