#!/usr/bin/env bash
# postgres-of-version.sh VERSION: prints the folder with the server programs of that major version of PostgreSQL. It takes
# the distribution's if they are installed, and otherwise installs them into target/.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/conda.sh

version=${1:-}
if [[ ! $version =~ ^[0-9]+$ ]]; then
    echo "Name a major version of PostgreSQL, as in: make test-postgres VERSION=14" >&2
    exit 2
fi
own=$PWD/target/postgres-$version
print_if_there() {
    if [[ $("$1/postgres" --version 2>/dev/null) == *"(PostgreSQL) $version."* ]]; then
        echo "$1"
        exit
    fi
}

print_if_there "/usr/lib/postgresql/$version/bin"
print_if_there "$own/bin"
if from_conda_forge "$own" "postgresql=$version"; then
    print_if_there "$own/bin"
fi
if [ "$version" = 18 ]; then
    rm -rf "$own"
    scripts/get-postgres.sh "$own" >&2
    print_if_there "$own/bin"
fi
echo "PostgreSQL $version is not installed. Install postgresql-$version with apt-get, or micromamba, which can fetch it." >&2
exit 1
