//! Copies the lines for each driver and framework from the manual, so that the tests run what a reader copies.

use std::path::Path;
use std::{env, fs};

fn blocks(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").filter_map(|block| block.strip_prefix("rust\n"))
}

fn section<'a>(page: &'a str, heading: &str) -> &'a str {
    page.split("\n## ").find(|section| section.lines().next() == Some(heading)).expect(heading)
}

fn write(name: &str, code: &str) {
    fs::write(Path::new(&env::var("OUT_DIR").unwrap()).join(format!("{name}.rs")), code).unwrap();
}

fn read(page: &str) -> String {
    println!("cargo::rerun-if-changed=../../docs/{page}");
    fs::read_to_string(format!("../../docs/{page}")).unwrap()
}

fn main() {
    let embedding = read("embedding.md");
    for framework in ["actix_web", "rocket"] {
        write(framework, blocks(&embedding).find(|block| block.starts_with(&format!("#[{framework}::"))).unwrap());
    }

    let page = read("rust-tasks.md");
    write("lettre", &["{\n", &String::from_iter(blocks(section(&page, "Move from lettre"))), "}"].concat());

    let examples = blocks(section(&page, "Messages")).chain(blocks(section(&page, "Refusals")));
    write("examples", &["{{\n", &Vec::from_iter(examples).join("}\n{\n"), "}}"].concat());

    let drivers = section(&page, "The lines for your driver");
    let names = blocks(drivers).next().unwrap();
    for section in drivers.split("\n### ").skip(1) {
        let (driver, lines) = (section.lines().next().unwrap(), String::from_iter(blocks(section)));
        assert!(lines.lines().count() <= 5, "{driver} takes more than five lines");
        write(&driver.replace(' ', "-"), &[names, &lines].concat());
    }
}
