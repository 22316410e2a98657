//! The schema, its functions, and the code that migrates them.

mod arguments;
mod functions;
mod migrations;
mod rules;
