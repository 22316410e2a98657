//! The schema, its functions, and the code that migrates them.

mod arguments;
mod built_in;
mod functions;
mod going_back;
mod migrations;
mod new_field;
mod overview;
mod owners;
mod released;
mod retired;
mod rules;
mod site;
