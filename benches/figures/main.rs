//! Measures the cost of Postrider with real parts: `make bench` prints one table and writes target/bench.json.
//!
//! Things that are compared are measured in turns, so that both sides of a ratio see the machine
//! in the same state. Workers and receivers are this program too, started again as separate processes, so that the CPU
//! time and memory of each can be measured. benches/README.md explains each figure.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod announcement;
mod backlogs;
mod ceiling;
mod channels;
mod costs;
mod drain;
mod embedding_host;
mod far_relay;
mod features;
mod fixture;
mod growth;
mod healing;
mod hosting;
mod latency;
mod leads;
mod live;
mod login;
mod mass_logout;
mod memory;
mod name_server;
mod ordered;
mod peer;
mod pgbench;
mod process;
mod program;
mod receiver;
mod record;
mod report;
mod rows;
mod served;
mod settings;
mod steady;
mod table;
mod ten_silent;
mod wal;
mod worker;

use report::Report;
use settings::Settings;

fn main() {
    if let Some(part) = process::part() {
        return part.play();
    }
    let settings = Settings::read();
    process::raise_open_file_limit();
    // Use one thread, because the processes that it starts end with it.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(measure(&settings));
}

async fn measure(settings: &Settings) {
    costs::require_durability().await;
    let mut report = Report::default();
    let began = std::time::Instant::now();
    let print_heading = |case: &str| eprintln!("== {case}, after {} s", began.elapsed().as_secs());
    macro_rules! cases {
        ($($case:ident),*) => {
            let mut names = backlogs::LOADS.map(|load| load.case).to_vec();
            names.extend([$(stringify!($case)),*]);
            settings.check(&names);
            for load in backlogs::LOADS.iter().filter(|load| settings.wants(load.case)) {
                print_heading(load.case);
                load.run(settings, &mut report).await;
            }
            $(if settings.wants(stringify!($case)) {
                print_heading(stringify!($case));
                $case::run(settings, &mut report).await;
            })*
        };
    }
    cases!(
        live,
        announcement,
        mass_logout,
        login,
        served,
        ten_silent,
        far_relay,
        memory,
        healing,
        features,
        wal,
        drain,
        ordered,
        growth
    );
    report.finish(settings).await;
}
