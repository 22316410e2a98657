//! The meaning and the remedy of each status that web servers commonly send to a POST. A status alone says little to
//! most readers, and the text of a response is never stored. `tests/data/server_mistakes.csv` has what real
//! servers sent.

use super::names;

pub(crate) struct StatusRow {
    statuses: &'static [u16],
    /// A clause with the usual cause.
    pub(crate) meaning: &'static str,
    /// An imperative for the people who run the receiver.
    pub(crate) fix: &'static str,
}

const ROWS: &[StatusRow] = &[
    StatusRow {
        statuses: &[301, 307, 308],
        meaning: "the URL redirects, often only to add a final slash or www, and redirects are not followed",
        fix: "use the URL at which the redirects end",
    },
    StatusRow {
        statuses: &[302, 303],
        meaning: "the URL redirects, often to a login page, and redirects are not followed",
        fix: "exempt the URL from the login, or use the URL at which the redirects end",
    },
    StatusRow {
        statuses: &[400],
        meaning: "the application refuses the signature or the content, or a proxy demands a client certificate or \
                  shorter headers",
        fix: "look for the reason in the logs of both",
    },
    StatusRow {
        statuses: &[401],
        meaning: "the credentials or the signature are missing or not accepted",
        fix: "compare the secret and the credentials, and exempt the URL from any login for people",
    },
    StatusRow {
        statuses: &[403],
        meaning: "a firewall, an access rule or a CSRF check refuses the request",
        fix: "allow the sender's requests for this URL",
    },
    StatusRow {
        statuses: &[404],
        meaning: "the server has no route for a POST to this URL",
        fix: "check the URL's path, and that its route takes POST",
    },
    StatusRow {
        statuses: &[405],
        meaning: "the URL does not take POST, and may lead to a static page",
        fix: "check the URL's path, and that its route takes POST",
    },
    StatusRow {
        statuses: &[410],
        meaning: "the server says that the URL is gone for good",
        fix: "restore the route, or use the URL that replaces it",
    },
    StatusRow {
        statuses: &[413],
        meaning: "the message is too large for the server, so a small test message may still pass",
        fix: "raise the body limit of the application and its proxy (by default 100 kB in Express, 1 MB in nginx)",
    },
    StatusRow {
        statuses: &[415],
        meaning: "the server does not take the message's content type",
        fix: "allow that content type in the route and in the firewall",
    },
    StatusRow {
        statuses: &[421],
        meaning: "the server does not serve the URL's host name on this connection",
        fix: "check the virtual host for that name, and that each proxy passes the name on in TLS (SNI)",
    },
    StatusRow {
        statuses: &[429],
        meaning: "the server limits the rate of requests",
        fix: "raise that limit, or have the messages sent at a lower rate",
    },
    StatusRow {
        statuses: &[431],
        meaning: "the headers are too large for the server",
        fix: "shorten the custom headers, or raise the server's limit",
    },
    StatusRow {
        statuses: &[500],
        meaning: "the application failed while it handled the message",
        fix: "look for the error in the application's log",
    },
    StatusRow {
        statuses: &[502, 520, 521, 522, 523, 530],
        meaning: "a proxy cannot reach the application behind it",
        fix: "check that the application runs, and that the proxy has its address",
    },
    StatusRow {
        statuses: &[503],
        meaning: "the application is down or overloaded, or a proxy limits the rate",
        fix: "check the application and its proxy",
    },
    StatusRow {
        statuses: &[504, 524],
        meaning: "a proxy gave up waiting for the application behind it",
        fix: "make the application answer first and do its work afterwards",
    },
    StatusRow {
        statuses: &[525, 526],
        meaning: "Cloudflare has no secure connection to the application behind it",
        fix: "check the certificate and the TLS settings of the origin server",
    },
];

/// Whether a gateway got no usable answer from the application behind it (RFC 9110 15.6.3, 15.6.5). The request may
/// have arrived there. Cloudflare has its own statuses for this, from 520 on. With its 525, 526 and 530, no request
/// has arrived, and less load would not help.
pub(crate) const fn is_gateway_error(status: u16) -> bool {
    matches!(status, 502 | 520..=523) || is_gateway_timeout(status)
}

/// The gateway errors that a running application causes if it is too slow.
pub(crate) const fn is_gateway_timeout(status: u16) -> bool {
    matches!(status, 504 | 524)
}

impl StatusRow {
    /// The row for a stored error. `None` outside the built-in HTTP channels, because SMTP has some of these codes.
    pub(crate) fn find(channel: &str, error: &str) -> Option<&'static Self> {
        let is_http = matches!(channel, names::WEBHOOK | names::BACKCHANNEL_LOGOUT | names::SSF_PUSH | names::SCIM);
        let status = error.parse().ok().filter(|_| is_http)?;
        ROWS.iter().find(|row| row.statuses.contains(&status))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_gateway_error_is_blamed_on_the_way_to_the_application() {
        let statuses = Vec::from_iter((100..600).filter(|status| is_gateway_error(*status)));
        assert_eq!(statuses, [502, 504, 520, 521, 522, 523, 524]);
        for status in statuses {
            let row = StatusRow::find(names::WEBHOOK, &status.to_string());
            assert!(row.is_some_and(|row| row.meaning.starts_with("a proxy ")), "{status}");
        }
    }
}
