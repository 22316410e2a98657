//! A future that this crate compiles, wherever it is awaited.
//!
//! The body of an `async fn` is compiled in the crate that awaits it, with everything that it awaits in turn. So each
//! rebuild of a host would compile the whole engine again. The compiler also proves `Send` for all that state, down to
//! each socket, in every `async_trait` method and axum handler that awaits it.
//!
//! A plain function without type parameters that returns [`BoxFuture`] ends both, at the cost of one allocation. A
//! released `pub async fn name` keeps its signature, and only awaits a private `fn name_boxed`. Box a future only if
//! the counts of `make host-cost` fall, or those of the program or the tests.
//!
//! [`BoxFuture`] is not `Sync`, so it must not replace a released future that is. No future that awaits a statement is
//! `Sync`. If the costly part is a spawned task, as in the local servers, a plain function that spawns it needs no box.

use std::pin::Pin;

pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
