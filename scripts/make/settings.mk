# The variables that all targets share.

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
export NEXTEST_TEST_THREADS ?= $(THREADS)
export RUST_TEST_THREADS ?= $(THREADS)
RUN_TESTS = env POSTRIDER_TEST_EXAMPLES_BUILT=yes scripts/test/run-tests.sh
# With --workspace, the dependencies get the features that the tests need, so the tests compile none of them again.
BUILD_PROGRAM = $(CARGO) build $(CARGO_FLAGS) --workspace --bin postrider
# Tests start Python hundreds of times. Without these, it may compile each package at each start.
unexport PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX = $(CURDIR)/target/pycache
