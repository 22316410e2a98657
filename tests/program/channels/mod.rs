//! `src/channels`, as `serve` runs them.

pub mod any_mail;
pub mod email;
mod endpoints;
mod large_mail;
pub mod mail_templates;
mod row_security;
mod stream_management;
mod template_fields;
mod urgent_mail;
pub mod webhooks;
