//! The texts of e-mails: a closed list of typed contents, each with a template in plain text and one in HTML.
//!
//! Most hosts do not need this module. [`Postrider::builder`] builds the renderer, and [`Settings::mail_templates`]
//! names your own templates.
//!
//! The mailer passes a [`Content`] to a [`Renderer`], which turns it into a subject, a text and an HTML page under a
//! [`Letterhead`]. The renderer cleans names and device names: control characters and bidirectional characters are
//! removed, and no subject holds a line break (RFC 5322 2.2.3). An announcement keeps its Unicode direction marks, and
//! the bidirectional isolates that it closes.
//!
//! The templates are in `templates/email/` and compiled into the program. [`Renderer::new`] checks each of them against
//! its content. So a template that names a missing field, or leaves out a field, causes an error in the tests and at
//! start, never when a message is sent. [`Renderer::from_folder`] overrides the built-in templates with an operator's
//! templates and languages.
//!
//! ```
//! use postrider::channels::mail::content::{Letterhead, PasskeyAdded, Renderer};
//!
//! let letterhead = Letterhead { service: "Example ID".into(), home: "https://id.example.com/".into() };
//! let renderer = Renderer::new(&letterhead)?;
//! let content = PasskeyAdded {
//!     handle: "ada".into(),
//!     passkey: "Blue\r\nkey".into(),
//!     at: "2026-12-01T07:15:00Z".parse()?,
//!     page: "https://id.example.com/inbox/17".into(),
//! };
//! let rendered = renderer.render(&content.into())?;
//! assert_eq!(rendered.subject, "A passkey was added to your Example ID account");
//! assert!(rendered.text.contains("“Blue key”"));
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```
//!
#![doc = embed_link!("Postrider::builder")]
#![doc = embed_link!("Settings::mail_templates")]

mod access;
mod addresses;
mod check;
mod empty_lines;
mod error;
mod escape;
mod field_schema;
mod fields;
mod folder;
mod free_text;
pub(crate) mod json_text;
mod links;
mod lists;
mod paragraphs;
mod passkeys;
mod render;
mod sanitize;
mod templates;
mod variables;
mod written_links;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::access::{AccountRecovered, AccountSecured, NewSignIn};
pub use self::addresses::{AddressAdded, AddressRemoved, AddressReplaced};
pub use self::error::{RenderError, TemplateError};
pub(crate) use self::fields::FieldValues;
pub use self::free_text::{Alert, Announcement};
pub use self::links::{RecoveryLink, VerificationLink};
pub use self::passkeys::{PasskeyAdded, PasskeyRemoved};
pub(super) use self::render::RenderFieldsError;
pub use self::render::{Letterhead, Rendered, Renderer};
use self::variables::{TemplateData, TemplateVariables};

/// Declares [`Content`], with the name, variables and samples of each variant.
macro_rules! declare_contents {
    ($($(#[$meta:meta])* $variant:ident = $name:literal,)*) => {
        /// The content of one e-mail.
        ///
        /// Stored as JSON: `content` has the name, and the fields stand beside it. A release ignores unknown fields and
        /// reads a missing option as `None`. An unknown name is an error, and the delivery is left for a newer replica.
        /// Contents with a secret are never stored: see [`Self::VerificationLink`].
        ///
        /// `Debug` shows only the name.
        #[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(tag = "content")]
        pub enum Content {
            $($(#[$meta])* #[serde(rename = $name)] $variant($variant),)*
        }

        impl Content {
            /// The names of all contents, and of their templates.
            pub const NAMES: &[&str] = &[$($name),*];

            /// The content's name, as it is stored.
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => $name,)*
                }
            }

            /// Made-up contents for checks and previews: at least one of each kind with every option, and one without
            /// each option.
            pub fn samples() -> Vec<Self> {
                [$($variant::samples().into_iter().map(Self::$variant).collect::<Vec<_>>()),*].concat()
            }

            fn variables(&self) -> TemplateVariables {
                match self {
                    $(Self::$variant(content) => content.variables(),)*
                }
            }
        }

        $(
            impl From<$variant> for Content {
                fn from(content: $variant) -> Self {
                    Self::$variant(content)
                }
            }

            impl fmt::Debug for $variant {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    f.write_str(stringify!($variant))
                }
            }
        )*
    };
}

declare_contents! {
    /// Asks the recipient to confirm an address. The link is a secret, so it is made for each attempt and cannot be
    /// serialised.
    #[serde(skip)]
    VerificationLink = "verification_link",
    /// Lets the recipient recover an account. The link is a secret, so it is made for each attempt and cannot be
    /// serialised.
    #[serde(skip)]
    RecoveryLink = "recovery_link",
    /// An account was secured.
    AccountSecured = "account_secured",
    /// Access to an account was recovered.
    AccountRecovered = "account_recovered",
    /// An address was replaced by another. Goes to the old address.
    AddressReplaced = "address_replaced",
    /// An address was removed. Goes to that address.
    AddressRemoved = "address_removed",
    /// An address was added.
    AddressAdded = "address_added",
    /// A passkey was added.
    PasskeyAdded = "passkey_added",
    /// A passkey was removed.
    PasskeyRemoved = "passkey_removed",
    /// A device that was not seen before signed in to an account.
    NewSignIn = "new_sign_in",
    /// A text that the account's owner should read.
    Alert = "alert",
    /// An administrator's announcement.
    Announcement = "announcement",
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Content({})", self.name())
    }
}
