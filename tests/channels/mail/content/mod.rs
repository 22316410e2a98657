//! Renders every e-mail content as HTML and as plain text, and reads both as a mail client would.

mod contrast;
mod escaping;
mod page;
mod rendering;
mod storage;
mod support;
