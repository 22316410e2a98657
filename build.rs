//! Rebuilds the crate when a migration is added. The compiler watches only the files that it has already read.

fn main() {
    println!("cargo::rerun-if-changed=migrations/queue");
    println!("cargo::rerun-if-changed=migrations/identity");
}
