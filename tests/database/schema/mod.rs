//! The schema, its functions, and the code that migrates them.

mod arguments;
mod built_in;
mod functions;
mod migrations;
mod rules;
