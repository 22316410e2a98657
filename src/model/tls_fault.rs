//! The causes of the error `tls`. They stand beside it in the history of attempts, so `last_error` and metrics keep that word.

/// Why there was no secure connection. The list is closed, so it holds no text from a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TlsFault {
    Expired,
    NotYetValid,
    Untrusted,
    WrongName,
    NoStartTls,
}

impl TlsFault {
    const ALL: [Self; 5] = [Self::Expired, Self::NotYetValid, Self::Untrusted, Self::WrongName, Self::NoStartTls];

    /// The word that is stored.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Expired => "tls_expired",
            Self::NotYetValid => "tls_not_yet_valid",
            Self::Untrusted => "tls_untrusted",
            Self::WrongName => "tls_wrong_name",
            Self::NoStartTls => "tls_no_starttls",
        }
    }

    pub(crate) fn stored(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|fault| fault.as_str() == word)
    }

    /// The cause and the next step.
    pub(crate) const fn words(self) -> &'static str {
        match self {
            Self::Expired => "the receiver's certificate has expired; its owner must renew it",
            Self::NotYetValid => "the receiver's certificate is not valid yet; check the clock of this machine",
            Self::Untrusted => {
                "the receiver's certificate is not trusted; pass it or its authority to `serve` with --extra-roots, or have \
                 the receiver send its whole chain; in Rust, the setting is extra_roots"
            }
            Self::WrongName => {
                "the receiver's certificate is for another name; correct the host in the URL, or have its owner add the name"
            }
            Self::NoStartTls => {
                "the relay does not offer STARTTLS; use its smtps:// port in --smtp-url (Settings.smtp_urls), or \
                 smtp+plain:// on this machine"
            }
        }
    }
}
