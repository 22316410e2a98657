//! Tests of `src/model`.

mod boxed;
mod limits;
