//! The settings of a run, read from environment variables: see `make bench`.

use std::env;

use crate::peer::Language;

pub struct Settings {
    /// The names of the cases to run. Empty runs all.
    only: Vec<String>,
    /// The factor for the number of rows.
    scale: f64,
    /// How often each figure is measured.
    pub rounds: usize,
    /// The peers that Postrider is compared with.
    pub peers: Vec<Language>,
}

/// The value of a variable of `make bench`, unless it is empty.
pub fn variable(name: &str) -> Option<String> {
    env::var(format!("POSTRIDER_BENCH_{name}")).ok().filter(|value| !value.is_empty())
}

impl Settings {
    pub fn read() -> Self {
        let number = |name: &str, usual: f64| {
            variable(name).map_or(usual, |text| text.parse().unwrap_or_else(|_| panic!("{name}={text} is no number")))
        };
        let peers = match variable("PEERS").as_deref() {
            None | Some("both") => vec![Language::Node, Language::Rust],
            Some("node") => vec![Language::Node],
            Some("rust") => vec![Language::Rust],
            Some("none") => Vec::new(),
            Some(unknown) => {
                eprintln!("PEERS={unknown}: there is no such choice; there are both, node, rust, none");
                std::process::exit(2);
            }
        };

        Self {
            only: variable("ONLY").map(|names| names.split(',').map(str::to_owned).collect()).unwrap_or_default(),
            scale: number("SCALE", 1.0),
            rounds: number("ROUNDS", 3.0) as usize,
            peers,
        }
    }

    /// Ends the program if a requested case does not exist.
    pub fn check(&self, cases: &[&str]) {
        if let Some(unknown) = self.only.iter().find(|one| !cases.contains(&one.as_str())) {
            eprintln!("ONLY={unknown}: there is no such case; there are {}", cases.join(", "));
            std::process::exit(2);
        }
    }

    pub fn wants(&self, case: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|one| one == case)
    }

    /// The number of rows for a case that has `usual` at scale 1.
    pub fn rows(&self, usual: i64) -> i64 {
        ((usual as f64 * self.scale) as i64).max(1000)
    }

    pub fn scale(&self) -> f64 {
        self.scale
    }
}
