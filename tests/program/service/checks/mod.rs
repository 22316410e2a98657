//! Tests of `src/service/checks`.

mod database_copy;
mod take_over;
