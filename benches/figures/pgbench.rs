//! Runs bare SQL by PostgreSQL's own pgbench, which uses hardly any CPU time itself.

use tempfile::NamedTempFile;
use tokio::process::Command;

use support::TestDatabase;

/// The end of a run.
pub enum Until {
    Seconds(u64),
    /// The number of transactions of each client.
    Transactions(i64),
}

/// Runs `script` repeatedly by `clients` at once. Returns transactions a second.
pub async fn run(database: &TestDatabase, script: &str, clients: usize, until: Until) -> f64 {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, script).unwrap();
    let (flag, value) = match until {
        Until::Seconds(seconds) => ("--time", seconds.to_string()),
        Until::Transactions(transactions) => ("--transactions", transactions.to_string()),
    };
    let output = Command::new("pgbench")
        .args(["--no-vacuum", "--protocol=prepared", "--jobs=2", flag, &value])
        .arg(format!("--client={clients}"))
        .arg("--file")
        .arg(file.path())
        .arg(database.url())
        .kill_on_drop(true)
        .output()
        .await
        .expect("pgbench is in the PATH: run `make bench`");
    let (said, complained) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && !complained.contains("ERROR"), "{said}\n{complained}");
    let rate = said.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next()?.parse().ok());
    rate.unwrap_or_else(|| panic!("pgbench tells no rate: {said}"))
}
