//! Tests of `src/channels/mail`.

mod erasure;
mod links;
