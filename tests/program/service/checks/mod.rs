//! Tests of `src/service/checks`.

mod database_copy;
