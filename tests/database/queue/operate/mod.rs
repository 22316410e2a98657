//! Tests of `src/queue/operate`.

mod backlogs;
mod bulk;
mod expire;
mod metadata;
mod redirect;
mod relocate;
