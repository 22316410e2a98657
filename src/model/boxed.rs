//! A future whose type says only that it is `Send`.
//!
//! The compiler proves `Send` for the whole state of a future, down to each socket, and repeats the proof in every method of an
//! `async_trait` and every axum handler that awaits it. So the few deep futures that many of them await have this form.

use std::pin::Pin;

pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
