//! Access tokens that Postrider fetches: `src/outbound/oauth`, as mail and SCIM use it.

mod mail;
mod mocks;
mod real_issuer;
mod scim;
