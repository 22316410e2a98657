# The benchmarks. benches/README.md describes them.

.PHONY: bench measured-program capacity history large-mail mail-api limited-relay distant-database scim-sync search build-benches
.PHONY: short-tokens blocked-bulk small-machine figures counts instructions

# bench prints the figures of README.md and docs/scaling.md. It needs two cores that do nothing else. Its cases `counts` and
# `instructions` are the targets of those names, and come last, because they can fail.
BENCH = $(CARGO) bench $(CARGO_FLAGS) --workspace --bench figures
COMMA = ,
CASES = $(subst $(COMMA), ,$(ONLY))
COUNTED = counts instructions
COUNTED_CASES = $(filter $(or $(CASES),$(COUNTED)),$(COUNTED))
TIMED_CASES = $(subst $() ,$(COMMA),$(filter-out $(COUNTED),$(CASES)))
## Measure: Compare with two job queues and bare SQL, for over half an hour. ONLY=live,one_key chooses cases, and
## ROUNDS=1 SCALE=0.1 is a quick look. PEERS=node, rust or none leaves peers out, and PROGRAM=FILE replaces the program.
bench: $(if $(ONLY),$(if $(TIMED_CASES),figures),figures)
	@$(if $(COUNTED_CASES),$(MAKE) --no-print-directory --keep-going $(COUNTED_CASES) ONLY= SCALE=)

## Part of bench.
figures: prerequisites
	@scripts/install/bench-peers.sh "$(ONLY)" "$(PEERS)"
	$(BENCH) --no-run
	PATH="$$(scripts/find-postgres.sh):$$PATH" POSTRIDER_PG_DURABLE=yes POSTRIDER_BENCH_ONLY="$(TIMED_CASES)" \
		POSTRIDER_BENCH_SCALE="$(SCALE)" POSTRIDER_BENCH_ROUNDS="$(ROUNDS)" POSTRIDER_BENCH_PEERS="$(PEERS)" \
		POSTRIDER_BENCH_PROGRAM="$(abspath $(PROGRAM))" scripts/with-postgres.sh $(BENCH) --quiet

## Measure: Count the statements and buffers of each command, route and page on two sizes, and fail if they grow too much.
## ONLY=commands,routes chooses parts, SCALE=4 multiplies both sizes, and PROGRAM=FILE replaces the debug build.
counts: prerequisites
	$(if $(PROGRAM),,$(BUILD_PROGRAM))
	@PYTHONPATH=benches:benches/capacity POSTRIDER_PG_STATEMENTS=yes $(WITH_POSTGRES) python3 -B benches/counts/run.py \
		$(or $(PROGRAM),$(DEMO_PROGRAM)) $(if $(ONLY),--only $(ONLY)) $(if $(SCALE),--scale $(SCALE))

## Measure: Count the instructions of PostgreSQL and of `serve`, and fail above their bounds. The machine may be busy.
## ONLY=webhook,logout chooses rows, PROGRAM=FILE replaces the release build, and PROFILES=FOLDER keeps those of `serve`.
instructions: measured-program
	@scripts/install/bench-peers.sh instructions
	@PYTHONPATH=benches:benches/capacity:packaging/python target/bench-python/bin/python benches/instructions/run.py \
		$(MEASURED) $(if $(ONLY),--only $(ONLY)) $(if $(PROFILES),--profiles $(PROFILES))

# The other benchmarks of benches/README.md measure the release program. PROGRAM=FILE measures one that is already built.
MEASURED = $(or $(PROGRAM),target/release/postrider)
WITH_POSTGRES = GLIBC_TUNABLES="$${GLIBC_TUNABLES:-}" PATH="$$(scripts/find-postgres.sh):$$PATH" scripts/with-postgres.sh
## Part of capacity.
measured-program: prerequisites
	$(if $(PROGRAM),,$(CARGO) build $(CARGO_FLAGS) --release --bin postrider)

## Measure: The cost of a message, in four minutes on two idle cores. This and the next ten take PROGRAM=FILE.
capacity: measured-program
	@POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) python3 -B benches/capacity/run.py $(MEASURED)

## Measure: WAL and buffers of messages, `erase` and cleanup beside a week of history. ROWS=N replaces its million rows.
history: measured-program
	@PYTHONPATH=benches:benches/capacity POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) \
		python3 -B benches/history/run.py $(MEASURED) $(if $(ROWS),--rows $(ROWS))

## Measure: Five backlogs, while the program and PostgreSQL each have 0.1 of a core. ONLY=webhooks,logouts chooses jobs, and
## ROUNDS=1 is a quick look.
small-machine: measured-program
	@PYTHONPATH=benches:benches/capacity PATH="$$(scripts/find-postgres.sh):$$PATH" python3 -B benches/small_machine/run.py \
		$(MEASURED) $(if $(ONLY),--only $(ONLY)) $(if $(ROUNDS),--rounds $(ROUNDS)) $(OPTIONS)

## Measure: Memory, and the delay of small mail, while 200 mails of 10 MB go out.
large-mail: measured-program
	@POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) python3 -B benches/large_mail.py $(MEASURED)

## Measure: Throughput, resets at a rate limit, and memory, with a provider's HTTP API as the relay.
mail-api: measured-program
	@POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) python3 -B benches/mail_api.py $(MEASURED)

## Measure: The delay of password resets beside a newsletter, at four relays with limits.
limited-relay: measured-program
	@POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) python3 -B benches/limited_relay.py $(MEASURED)

## Measure: The delay of password resets beside a newsletter whose own relay has blocked the account.
blocked-bulk: measured-program
	@POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) python3 -B benches/blocked_bulk.py $(MEASURED)

## Measure: Failed attempts and fetches, while mail flows for two minutes with access tokens that last 10 s.
short-tokens: measured-program
	@POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) python3 -B benches/short_tokens.py $(MEASURED)

## Measure: Recovery after an outage, round trips and connections, at a database that is 25 ms away.
distant-database: measured-program
	@POSTRIDER_PG_DURABLE=yes $(WITH_POSTGRES) python3 -B benches/distant_database.py $(MEASURED)

## Measure: Requests and memory of `scim sync`. USERS="N ..." replaces the sizes of 10,000 and 100,000 users.
scim-sync: measured-program
	@$(WITH_POSTGRES) python3 -B benches/scim_sync.py $(MEASURED) $(USERS)

## Measure: The time of each kind of search, and the cost of its indexes. ROWS=N replaces the 5 million deliveries.
search: measured-program
	@POSTRIDER_PG_STATEMENTS=yes $(WITH_POSTGRES) benches/search/run.sh $(MEASURED) $(ROWS)

## Check: Compile the benchmarks, which no test does.
build-benches: prerequisites
	$(CARGO) build $(CARGO_FLAGS) --workspace --bench figures
