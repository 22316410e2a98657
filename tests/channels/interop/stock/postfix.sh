# Debian's Postfix as an "Internet site with smarthost". A part of machine.sh.
# shellcheck shell=bash disable=SC2154

configure() {
    cat /usr/share/postfix/main.cf.{debian,tls} >/etc/postfix/main.cf
    sed "s/^smtp  *inet/127.0.0.1:$port inet/" /usr/share/postfix/master.cf.dist >/etc/postfix/master.cf
    cat >>/etc/postfix/main.cf <<END
# The package's installation adds these.
smtpd_relay_restrictions = permit_mynetworks permit_sasl_authenticated defer_unauth_destination
myhostname = relay.company.test
myorigin = /etc/mailname
mydestination = \$myhostname, company.test, localhost
alias_maps = hash:/etc/aliases
alias_database = hash:/etc/aliases
mailbox_size_limit = 0
recipient_delimiter = +

# These keep mail and lookups on this machine. Debian trusts all of 127.0.0.0/8, which would include the stranger.
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mynetworks = 127.0.0.1/32
relayhost = [127.0.0.1]:$onward_port
smtp_dns_support_level = disabled
maillog_file = $log
maillog_file_prefixes = $log
END
    # The package sets no rate limit, and exempts trusted clients from one.
    [ -z "$limit_mails" ] || cat >>/etc/postfix/main.cf <<END
smtpd_client_message_rate_limit = $limit_mails
anvil_rate_time_unit = ${limit_seconds}s
smtpd_client_event_limit_exceptions =
END
    # Postfix waits before it reads a file that was written just now.
    touch -d '1 minute ago' /etc/postfix/{main,master}.cf /etc/aliases
    postalias /etc/aliases
    make_queue
}

make_queue() {
    local queue=/var/spool/postfix
    install -d "$queue"/{etc,pid}
    install -d -o postfix -m 700 "$queue"/{active,bounce,corrupt,defer,deferred,flush,hold,incoming,private,saved,trace}
    install -d -o postfix -g postdrop -m 730 "$queue"/{maildrop,public}
    # Most daemons have the queue as their root folder.
    cp /etc/{hosts,nsswitch.conf,resolv.conf,services} "$queue/etc"
}

start() { run_daemon /usr/lib/postfix/sbin/master; }
list_queue() { find /var/spool/postfix/{incoming,active,deferred,hold} -type f; }
# The counts were in the memory of the stopped server.
forget_rate() { :; }
