//! The schema, its functions, and the code that migrates them.

mod arguments;
mod fixture;
mod functions;
mod going_back;
mod kept_plans;
mod leftovers;
mod migrations;
mod new_field;
mod overview;
mod ownership;
mod released;
mod rules;
mod scim_creations;
mod script;
