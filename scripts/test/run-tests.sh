#!/usr/bin/env bash
# run-tests.sh SUITE [NEXTEST_OPTION...]: runs a suite of the Rust tests, with cargo-nextest if it is installed.
#
#   short           the tests without #[ignore], as `cargo test` does
#   peers           the ignored tests whose reason names `make test-peers`
#   long            all other ignored tests
#   short-and-long  everything that needs only PostgreSQL
#   all             every test
set -euo pipefail
cd "$(dirname "$0")/../.."
suite=${1:-}
read -ra cargo <<<"${CARGO:-cargo}"
read -ra targets <<<"${CARGO_FLAGS:-} --workspace --lib --bins --tests"

# Neither runner can choose tests by the reason. With --bench, a test binary runs no test, and prints each one's reason.
peer_tests() { # text to put before each name
    "${cargo[@]}" test --quiet "${targets[@]}" -- --bench --format=pretty --color=never |
        awk -v prefix="$1" '/ ignored, .*make test-peers$/ { printf "%s %s ", prefix, $2; found = 1 }
                            END { if (!found) print "run-tests.sh: found no test of make test-peers" >"/dev/stderr"; exit !found }'
}

# No --exact, because nextest then disregards --skip.
case $suite in
    short) filter= ;;
    peers) filter="--ignored $(peer_tests '')" ;;
    long) filter="--ignored $(peer_tests --skip)" ;;
    short-and-long) filter="--include-ignored $(peer_tests --skip)" ;;
    all) filter=--include-ignored ;;
    *) echo "run-tests.sh: '$suite' is no suite; name short, peers, long, short-and-long or all" >&2; exit 2 ;;
esac

if [ "$suite" != peers ] && [ "$suite" != all ]; then
    # A test that uses a third-party program now fails, also on a machine that has the program.
    export POSTRIDER_TEST_WITHOUT_PEERS=yes
    # Every TLS client would parse all of the machine's roots. The tests bring their own, so any one certificate will do.
    export SSL_CERT_FILE=$PWD/tests/data/keys/refused_certificate.pem SSL_CERT_DIR=
fi

# shellcheck disable=SC2086 # The filter is a list of words.
if command -v cargo-nextest >/dev/null; then
    exec "${cargo[@]}" nextest run "${targets[@]}" "${@:2}" -- $filter
else
    exec "${cargo[@]}" test "${targets[@]}" --no-fail-fast -- $filter
fi
