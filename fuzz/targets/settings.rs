//! Fuzzes the settings file: whatever stands above it, a line that turns sending off is obeyed, or the file is refused.
#![no_main]
// The parser belongs to the program, so its files are compiled here again, with parts that this target does not call.
#![allow(dead_code)]

#[path = "../../src/bin/postrider/or_fail.rs"]
mod or_fail;
#[path = "../../src/bin/postrider/settings/mod.rs"]
mod settings;
#[path = "../../src/bin/postrider/systemd.rs"]
mod systemd;

use clap::{Arg, ArgAction, Command};
use libfuzzer_sys::fuzz_target;
use postrider::internal::failure;

/// Has one setting of each kind.
fn command() -> Command {
    Command::new("postrider").args([
        Arg::new("settings").long("settings"),
        Arg::new("send").long("send").env("POSTRIDER_SEND").value_parser(["on", "off"]),
        Arg::new("name").long("name").env("POSTRIDER_NAME"),
        Arg::new("keys").long("key").env("POSTRIDER_KEYS").value_delimiter(',').action(ArgAction::Append),
    ])
}

fuzz_target!(|above: &str| {
    let file = std::env::temp_dir().join(format!("postrider-fuzz-{}", std::process::id()));
    std::fs::write(&file, format!("{above}\n\nPOSTRIDER_SEND=off\n")).expect("a file in the temporary folder");
    let read = settings::reread(command(), vec!["postrider".into(), "--settings".into(), file.clone().into()]);
    _ = std::fs::remove_file(file);
    if let Ok(read) = read {
        assert_eq!(read.matches.get_one::<String>("send").map(String::as_str), Some("off"));
    }
});
