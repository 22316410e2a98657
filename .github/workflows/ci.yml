# Each change gets .ci/run, and the steps of `make release-check` run once a week. They install what they need, with the
# runner's sudo and conda.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "23 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  CARGO_FLAGS: --locked
  # The runner's own Rust changes every six weeks, and a new lint would then fail an unrelated change.
  RUSTUP_TOOLCHAIN: "1.100.1"

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: |
          printf '%s\n' .ci/run "make check-advisories" >commands
          if [[ $GITHUB_EVENT_NAME == schedule || $GITHUB_EVENT_NAME == workflow_dispatch ]]; then
            sed -n 's/^[a-z]/make &/p' .ci/release-steps >>commands
          fi
          echo "commands=$(jq --raw-input --null-input --compact-output '[inputs]' commands)" >>"$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.command }}
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        # Each command gets its own runner, whose disk has to hold only that command's builds.
        command: ${{ fromJSON(needs.plan.outputs.commands) }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The tests of installs and upgrades read the commits of earlier releases.
          fetch-depth: 0
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --no-self-update --profile minimal --component clippy,rustfmt
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - name: Install cargo-nextest
        if: matrix.command == '.ci/run' || startsWith(matrix.command, 'make test')
        run: cargo install --locked --debug cargo-nextest@0.9.143
      - run: ${{ matrix.command }}
