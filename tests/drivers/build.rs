//! Copies the lines for each driver and framework from the manual, so that the tests run what a reader copies.

use std::path::Path;
use std::{env, fs};

fn blocks(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").filter_map(|block| block.strip_prefix("rust\n"))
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

    let page = read("rust-drivers.md");
    let (page, rest) = page.split_once("\n## Move from lettre").expect("the heading");
    let lettre = rest.split("\n## ").next().unwrap();
    write("lettre", &["{\n", &String::from_iter(blocks(lettre)), "}"].concat());

    let (examples, drivers) = page.split_once("\n## The lines for your driver").expect("the heading");
    write("examples", &["{{\n", &Vec::from_iter(blocks(examples)).join("}\n{\n"), "}}"].concat());
    let names = blocks(drivers).next().unwrap();
    for section in drivers.split("\n### ").skip(1) {
        let (driver, lines) = (section.lines().next().unwrap(), String::from_iter(blocks(section)));
        assert!(lines.lines().count() <= 5, "{driver} takes more than five lines");
        write(&driver.replace(' ', "-"), &[names, &lines].concat());
    }
}
