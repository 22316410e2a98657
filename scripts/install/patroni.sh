#!/usr/bin/env bash
# Installs the programs of the failover tests into target/patroni: Patroni from PyPI, and Debian's etcd and HAProxy.
# Debian's packages are only unpacked, so the machine gets no new service. It needs pip from
# scripts/install/test-peers.sh. Does nothing, quickly, if all are there.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/apt.sh

patroni=('patroni[etcd3]==4.1.5' psycopg2-binary==2.9.13)
servers=(etcd-server haproxy)
folder=target/patroni

wanted="${patroni[*]} ${servers[*]}"
[ "$(cat "$folder/installed" 2>/dev/null)" != "$wanted" ] || exit 0
echo "Preparing $folder: $wanted"
rm -rf "$folder" && mkdir -p "$folder/debian"

# Tests that run as root start Patroni as another user, who may not be able to read root's own Python. So this uses the
# system's, which may lack pip.
[ -x /usr/bin/python3 ] || install python3
/usr/bin/python3 -m venv --without-pip "$folder/python"
target/peers/bin/python -m pip --python "$folder/python/bin/python" --disable-pip-version-check install --quiet --no-compile \
    "${patroni[@]}"

download() {
    local libraries
    libraries=$(apt-get install --simulate --no-install-recommends "${servers[@]}" | awk '/^Inst lib/ { print $2 }')
    # shellcheck disable=SC2086 # one word for each library
    (cd "$folder/debian" && apt-get download -qq -o APT::Sandbox::User=root "${servers[@]}" $libraries)
}
download || { apt_get update -qq && download; }
for package in "$folder"/debian/*.deb; do
    dpkg -x "$package" "$folder/debian" && rm "$package"
done
echo "$wanted" >"$folder/installed"
