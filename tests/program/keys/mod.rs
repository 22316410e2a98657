//! Tests of `src/keys`.

mod sealing;
