# Debian's OpenSMTPD, with a domain of its own and a smarthost. A part of machine.sh.
# shellcheck shell=bash disable=SC2154

configure() {
    unpack
    install -d /var/lib/opensmtpd/empty
    add_user opensmtpd /var/lib/opensmtpd/empty
    add_user opensmtpq /var/lib/opensmtpd/empty
    sed -i -e "s/^listen on localhost$/listen on 127.0.0.1 port $port/" \
        -e "s|^action \"relay\" relay$|& host smtp://127.0.0.1:$onward_port|" \
        -e '/^# match from any for domain/ { s/^# //; s/example.org/company.test/ }' /etc/smtpd.conf
    if [ "$(grep -c '^[^#]*127\.0\.0\.1' /etc/smtpd.conf)" != 2 ]; then
        echo "The package's smtpd.conf has changed, so mail could leave this machine. Adapt opensmtpd.sh."
        exit 1
    fi
    # OpenSMTPD cannot limit a client's rate, only the mails of a session. The default is 100.
    [ -z "$limit_mails" ] || echo "smtp limit max-mails $limit_mails" >>/etc/smtpd.conf
}

start() { run_daemon /usr/sbin/smtpd -d 2>>"$log"; }
list_queue() { find /var/spool/smtpd/queue -name message; }
forget_rate() { :; }
