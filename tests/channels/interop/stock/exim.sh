# Debian's Exim as a site whose mail is "sent by smarthost". A part of machine.sh.
# shellcheck shell=bash disable=SC2154

configure() {
    rm -rf /etc/exim4
    unpack
    chmod u+s /usr/sbin/exim4
    add_user Debian-exim /var/spool/exim4
    install -d -o Debian-exim -g Debian-exim /var/spool/exim4 /var/log/exim4 /run/exim4
    install -d /var/lib/exim4
    chown Debian-exim "$log"
    touch /var/log/exim4/mainlog
    mount -n --bind "$log" /var/log/exim4/mainlog

    # The answers to the package's questions.
    cat >/etc/exim4/update-exim4.conf.conf <<END
dc_eximconfig_configtype=smarthost
dc_other_hostnames=company.test
dc_local_interfaces=127.0.0.1.$port
dc_smarthost=127.0.0.1::$onward_port
END
    # Exim would ask the DNS for a client's name, and would take a smarthost on this machine for a loop.
    echo 'MAIN_HOST_LOOKUP =' >/etc/exim4/exim4.conf.localmacros
    sed -i '/^smarthost:/a self = send' /etc/exim4/exim4.conf.template
    # If the port was taken, Exim must end instead of waiting for it.
    echo 'daemon_startup_retries = 0' >>/etc/exim4/exim4.conf.localmacros

    # The package sets no rate limit. With "strict", refused tries count too.
    if [ -n "$limit_mails" ]; then
        local rule="defer ratelimit = $limit_mails / ${limit_seconds}s / per_rcpt / strict"
        sed -i "/^acl_check_rcpt:/a $rule" /etc/exim4/exim4.conf.template
    fi
    update-exim4.conf
}

# Debian's service runs the queue at this interval too.
start() { run_daemon /usr/sbin/exim4 -bdf -q30m; }
list_queue() { find /var/spool/exim4/input -name '*-H'; }
forget_rate() { rm -f /var/spool/exim4/db/ratelimit*; }
