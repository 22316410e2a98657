#!/bin/bash
# machine.sh SERVER PACKAGES LOG PORT ONWARD_PORT [MAILS SECONDS]: installs a mail server as Debian would, and runs it on
# 127.0.0.1:PORT. The server sends all mail on to 127.0.0.1:ONWARD_PORT. PACKAGES has the unpacked packages. MAILS in
# SECONDS is a rate limit.
#
# The servers have fixed paths and users. So this script needs root, and runs in namespaces of its own, where changes to
# the system's folders stay in memory. It ends with its input, and the kernel then ends all of the server's processes.
#
# Each line of input is a command, and gets one line as its answer. SERVER.sh defines the functions behind them.
# shellcheck disable=SC2034 # SERVER.sh reads the arguments.
set -euo pipefail
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
if [ "$1" != --unshared ]; then
    exec unshare --mount --uts --pid --fork --kill-child --mount-proc bash "$0" --unshared "$@"
fi
[ $$ = 1 ]
server=$2 packages=$3 log=$4 port=$5 onward_port=$6 limit_mails=${7:-} limit_seconds=${8:-}
# shellcheck source=/dev/null
. "$(dirname "$0")/$server.sh"
umask 022

keep_changes_in_memory() {
    for folder in /run /var/log /var/mail /var/spool; do
        mount -n -t tmpfs -o mode=755 tmpfs "$folder"
    done
    for folder in /etc /usr /var/lib; do
        mkdir -p "/run/changes$folder" "/run/work$folder"
        mount -n -t overlay -o "lowerdir=$folder,upperdir=/run/changes$folder,workdir=/run/work$folder" overlay "$folder"
    done
}

# Names come from /etc/hosts alone. OpenSMTPD has its own resolver, which obeys "lookup".
name_the_machine() {
    hostname relay.company.test
    rm -f /etc/{mailname,hosts,nsswitch.conf,resolv.conf}
    echo company.test >/etc/mailname
    printf '%s\n' '127.0.0.1 localhost' '127.0.0.2 stranger.test' '127.0.1.1 relay.company.test' >/etc/hosts
    printf '%s: files\n' passwd group hosts services protocols >/etc/nsswitch.conf
    printf '%s\n' 'lookup file' 'nameserver 127.0.0.1' >/etc/resolv.conf
}

# The server's own domain forwards too, so that one mailbox sees all mail.
add_addresses() {
    rm -f /etc/aliases
    for name in postmaster no-reply colleague{0..99}; do
        echo "$name: $name@customer.test"
    done >/etc/aliases
}

unpack() { cp -dR --remove-destination "$packages/$server"/{etc,usr} /; }
add_user() { id "$1" &>/dev/null || useradd --system --user-group --home-dir "$2" "$1"; }

run_daemon() {
    setsid "$@" </dev/null >&2 &
    daemon=$!
}

# Ends the daemon with its sessions.
stop() {
    kill -TERM -- "-$daemon"
    for _ in {1..500}; do
        kill -0 -- "-$daemon" 2>/dev/null || break
        sleep 0.02
    done
    kill -KILL -- "-$daemon" 2>/dev/null || true
    wait "$daemon" || true
}

keep_changes_in_memory
name_the_machine
add_addresses
configure >&2
while read -r command; do
    case $command in
    start | stop | forget_rate)
        "$command" >&2
        echo ok
        ;;
    is_running) if kill -0 "$daemon" 2>/dev/null; then echo yes; else echo no; fi ;;
    # A mail may leave the queue while it is listed.
    count_queue) { list_queue 2>/dev/null || true; } | wc -l ;;
    *) exit 2 ;;
    esac
done
