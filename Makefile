# The targets of daily work. `make help` prints their comments, and `make help-all` adds those of the included files.

include scripts/make/settings.mk

.PHONY: demo demo-live help help-all clean test test-long test-peers chaos lint api release-check manual openapi schema scorecard picture

# The demo gets a database of its own, whatever the shell has set.
UNSET_DATABASE = unset DATABASE_URL POSTRIDER_DATA POSTRIDER_SETTINGS CREDENTIALS_DIRECTORY
DEMO_PROGRAM = "$$(scripts/make/target-folder.sh)/debug/postrider"

## Start: Show deliveries being made, on a PostgreSQL of its own. The first build takes a few minutes. A bare `make` does
## this.
demo: prerequisites
	@$(BUILD_PROGRAM)
	@$(UNSET_DATABASE); $(DEMO_PROGRAM) demo
	@printf 'or:\n  make demo-live\n'

## Start: Watch actors and receivers break and heal, in the terminal and on the admin page, until Ctrl-C.
## LISTEN=127.0.0.1:9000 moves the page.
demo-live: prerequisites
	@$(BUILD_PROGRAM)
	@$(UNSET_DATABASE); exec $(DEMO_PROGRAM) demo --live $(if $(LISTEN),--listen $(LISTEN))

## Start: Print this list. help-all adds the benchmarks, the packaging and the single steps of the checks.
help help-all:
	@awk -f scripts/make/help.awk $(if $(filter help-all,$@),$(MAKEFILE_LIST),Makefile)

## Start: Delete all builds.
clean:
	$(CARGO) clean

## Test: Test every feature with PostgreSQL alone. SIZE=full has full volumes and timers, and adds test-long's tests.
## STATEMENTS=yes names the SQL that no test has run. POSTGRES=14 takes that release of PostgreSQL.
test: build-tests
	@$(if $(POSTGRES),POSTRIDER_PG_BIN=$$(scripts/install/postgres-of-version.sh $(POSTGRES)) && export POSTRIDER_PG_BIN &&) \
		POSTRIDER_PG_STATEMENTS=$(filter yes,$(STATEMENTS)) scripts/with-postgres.sh $(MAKE) --no-print-directory test-on-server

# The examples in the documentation compile while these tests wait for their timers.
## Test: Run the slow tests and the examples in the documentation.
test-long: build-tests
	@scripts/with-postgres.sh scripts/make/meanwhile.sh test-docs $(RUN_TESTS) long

## Test: Run the tests that need third-party servers, frameworks or a browser, and install those.
test-peers: build-tests peers patroni
	@scripts/with-postgres.sh $(RUN_TESTS) peers

# The names for ONLY are those of `Nemesis` in tests/chaos/fault.rs.
## Test under faults: Break real parts for a minute, or for seven with LONG=1. SEED=N repeats a run's faults, and
## ONLY=locks,standby leaves out all others. DISTANT=1 takes a database with 25 connections that is 25 ms away,
## and twice the time.
chaos: prerequisites
	POSTRIDER_CHAOS_LONG="$(LONG)" POSTRIDER_CHAOS_SEED="$(SEED)" POSTRIDER_CHAOS_ONLY="$(ONLY)" POSTRIDER_CHAOS_DISTANT="$(DISTANT)" \
		$(CARGO) test $(CARGO_FLAGS) --workspace --test chaos -- \
		--exact nothing_is_lost_unexplained_or_out_of_order_whatever_breaks --nocapture

## Check: Run the formatters, linters and type checkers.
lint: lint-source lint-workspace lint-features lint-packages

## Check: Compare the crates, the HTTP API and the packages with the last release. RENEW=yes promises new public items, and
## KEEP=VERSION replaces the lists with those of a new release.
api: compare-interfaces

# Each step chooses the number of threads for its own size.
## Check: Run the slow checks that .ci/run leaves out, and name the steps that failed. This takes hours. .ci/release-steps lists
## the steps, and each can run alone.
release-check:
	@set --; while read -r step; do case $$step in [a-z]*) set -- "$$@" "$$step";; esac; done <.ci/release-steps; \
		exec env -u NEXTEST_TEST_THREADS -u RUST_TEST_THREADS scripts/make/run-steps.sh --keep-going "$$@"

## Renew generated files: the tables of docs/cli.md and the lists of docs/errors.md, after a change of a flag or a kind
## of error.
manual: prerequisites
	POSTRIDER_RENEW_MANUAL=yes $(CARGO) test $(CARGO_FLAGS) --workspace --lib --bins ::manual::

## Renew generated files: docs/openapi.json, after a change of the HTTP API.
openapi: prerequisites
	POSTRIDER_RENEW_OPENAPI=yes scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test program web::api::openapi::

## Renew generated files: migrations/schema and the SQL of Django's migration, after a change of a migration or an SQL
## function.
schema: prerequisites
	POSTRIDER_RENEW_SCHEMA=yes scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test database schema::overview::

## Renew generated files: tests/scorecard.md, after a change of a rule or of a simulated world.
scorecard: prerequisites
	POSTRIDER_RENEW_SCORECARD=yes scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --lib --test program --test channels -- \
		--include-ignored the_scorecard_is_up_to_date

## Renew generated files: docs/admin.png, after a change of the admin page's overview.
picture: prerequisites peers
	@$(BUILD_PROGRAM)
	$(UNSET_DATABASE); target/peers/bin/python -B tests/peers/admin/readme_picture.py $(DEMO_PROGRAM) docs/admin.png

include tests/tests.mk scripts/make/checks.mk benches/benches.mk packaging/packaging.mk
