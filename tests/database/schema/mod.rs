//! The schema, its functions, and the code that migrates them.

mod functions;
mod migrations;
mod rules;
