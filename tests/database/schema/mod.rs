//! The schema, its functions, and the code that migrates them.

mod arguments;
mod fixture;
mod functions;
mod going_back;
mod migrations;
mod new_field;
mod overview;
mod ownership;
mod released;
mod retired;
mod rules;
mod script;
