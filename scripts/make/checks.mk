# The parts of `make lint` and `make api`, and the checks of other compilers and systems.

.PHONY: lint-source lint-packages lint-workspace lint-features lint-embed host-cost compare-interfaces check-oldest-rust
.PHONY: check-macos check-windows check-advisories check-workflows

# The lints with other features than the tests' have a folder of their own, so that they need not wait for Cargo's lock.
OTHER_BUILDS = target/other

SHELL_SCRIPTS = scripts/*.sh scripts/*/*.sh tests/channels/interop/*.sh tests/channels/interop/stock/*.sh tests/install/*.sh .ci/run
## Check: Format, imports, links, scripts and licences.
lint-source: prerequisites
	$(CARGO) fmt --all --check
	$(CARGO) fmt --manifest-path fuzz/Cargo.toml --check
	$(CARGO) fmt --manifest-path tests/drivers/Cargo.toml --check
	$(CARGO) fmt --manifest-path benches/peers/rust/Cargo.toml --check
	@# The engine must not depend on a database, HTTP or mail.
	@if $(CARGO) tree $(CARGO_FLAGS) -p postrider-actors -e normal --prefix none | grep -E '^(sqlx|hyper|axum|rustls)'; then \
		echo "postrider-actors must not depend on these" >&2; exit 1; fi
	@scripts/check/features.sh
	@awk -v check=yes -f scripts/make/help.awk $(MAKEFILE_LIST)
	@python3 scripts/check/imports.py
	@python3 scripts/check/queue-wall.py
	@python3 scripts/check/docs.py
	@for script in $(SHELL_SCRIPTS); do bash -n "$$script" || exit 1; done
	@if command -v shellcheck >/dev/null; then shellcheck $(SHELL_SCRIPTS); fi
	scripts/check/cargo-deny.sh $(CARGO_FLAGS) check --hide-inclusion-graph bans licenses sources

## Check: The book, the packages for Python and Node.js, and the scripts in those languages.
lint-packages: peers
	@target/peers/bin/mdbook build
	scripts/check/packages.sh

# .ci/run leaves this out: its builds run Clippy, and `make api` has rustdoc's lints.
## Check: Clippy and rustdoc.
lint-workspace: prerequisites
	$(CARGO) clippy $(CARGO_FLAGS) --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(CARGO_FLAGS) --workspace --no-deps
	$(CARGO) clippy $(DRIVERS) --target-dir $(OTHER_BUILDS) -- -D warnings

# lint-features takes the oldest dependencies that Cargo.toml allows. The other targets use those of Cargo.lock.
# sqlx's macros need these crates compiled, and no test runs them.
UNOPTIMIZED = $(foreach crate,tokio sqlx-core sqlx-postgres,--config profile.dev.package.$(crate).opt-level=0)
ON_OLDEST = $(CARGO) clippy $(UNOPTIMIZED) --locked --manifest-path target/oldest/Cargo.toml -p postrider --no-default-features
lint-features: export CARGO_TARGET_DIR = $(CURDIR)/$(OTHER_BUILDS)
## Check: Compile each feature against the oldest dependencies.
lint-features: prerequisites
	scripts/check/oldest.py . target/oldest
	$(ON_OLDEST) -- -D warnings
	$(ON_OLDEST) --features embed -- -D warnings
	$(ON_OLDEST) --features http,ractor-cluster -- -D warnings
	$(ON_OLDEST) --features service,ractor-async-trait -- -D warnings
	$(ON_OLDEST) --features cli,mimalloc,ractor-async-trait,ractor-cluster,ractor/monitors,ractor/output-port-v2 -- -D warnings
	@# Nothing else here compiles the fuzz targets. This needs no nightly compiler, and no libFuzzer, because it links nothing.
	CUSTOM_LIBFUZZER_PATH=/dev/null RUSTC_WRAPPER="$(CURDIR)/scripts/check/rustc-fuzzing.sh" \
		$(CARGO) clippy $(CARGO_FLAGS) --manifest-path fuzz/Cargo.toml -- -D warnings

## Check: Compile the library with the feature embed alone, as most hosts do.
lint-embed: prerequisites
	$(CARGO) clippy $(CARGO_FLAGS) $(UNOPTIMIZED) -p postrider --no-default-features --features embed -- -D warnings

## Check: Count the functions of Postrider that a host compiles in its own crate.
host-cost: prerequisites
	@scripts/check/host-cost.sh

# api also fails on a public item that no list names, and on a new exhaustive type. It runs rustdoc once, on the crates that
# `make test` built. KEEP replaces the lists only after the comparisons have passed, so it loses no promise.
RELEASES = tests/data/releases
LISTS = openapi python node
## Part of api.
compare-interfaces: prerequisites peers
	@rm -rf target/api && mkdir -p target/api/lists
	@POSTRIDER_API_FOLDER="$(CURDIR)/target/api" RUSTDOC="$(CURDIR)/scripts/check/rustdoc-json.sh" \
		$(CARGO) test $(CARGO_FLAGS) --workspace --exclude postrider-test-support --doc
	@python3 scripts/check/api.py target/api >target/api/lists/now.api
	@POSTRIDER_OPENAPI_FILE="$(CURDIR)/target/api/lists/openapi.json" \
		scripts/with-postgres.sh $(CARGO) test $(CARGO_FLAGS) --workspace --test program upgrade::openapi::
	@python3 scripts/interfaces/openapi.py target/api/lists/openapi.json >target/api/lists/now.openapi
	@target/peers/bin/python scripts/interfaces/python_package.py packaging/python >target/api/lists/now.python
	@node scripts/interfaces/node_package.mjs packaging/node >target/api/lists/now.node
	@python3 scripts/interfaces/exhaustive.py target/api/lists $(RELEASES)
	@python3 scripts/check/api.py target/api $(RELEASES)/*.api.gz
	@python3 scripts/interfaces/compare.py target/api/lists $(addprefix $(RELEASES)/all.,$(LISTS))
	@$(if $(KEEP),rm $(RELEASES)/*.api.gz && gzip --best --no-name <target/api/lists/now.api >$(RELEASES)/$(KEEP).api.gz)
	@for list in $(if $(KEEP),$(LISTS)); do cp target/api/lists/now.$$list $(RELEASES)/all.$$list || exit 1; done
	@python3 scripts/interfaces/unreleased.py target/api/lists $(RELEASES) tests/data/unreleased $(if $(KEEP)$(RENEW),--renew)

## Check: Build the program with the oldest Rust that Cargo.toml allows. Needs micromamba, mamba or conda.
check-oldest-rust:
	scripts/check/oldest-cargo.sh build --locked --workspace --bin postrider
	target/oldest-rust/debug/postrider --version

## Check: Type-check the library, the program and tests/support for macOS, on Linux. Needs micromamba, mamba or conda.
check-macos:
	scripts/check/system.sh aarch64-apple-darwin --workspace

## Check: Type-check the library with the feature service for Windows, on Linux. Needs micromamba, mamba or conda.
check-windows:
	scripts/check/system.sh x86_64-pc-windows-msvc --package postrider --no-default-features --features service

## Check: Look up Cargo.lock in RustSec's security advisories, which it downloads.
check-advisories:
	scripts/check/cargo-deny.sh $(CARGO_FLAGS) check advisories

## Check: Lint .github/workflows. Needs actionlint, or micromamba, mamba or conda.
check-workflows:
	scripts/check/actionlint.sh
