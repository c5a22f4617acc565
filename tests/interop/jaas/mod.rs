//! Compares the reading of seeded random JAAS files with the JDK's. Whatever the JDK accepts must mean the same here.
//!
//! There are two intended exceptions. A value with a slash but no quotes keeps that slash, with a warning. And Unicode
//! spaces, which the JDK takes for letters, separate words; the generator puts them only into strings.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use oxkeeper_core::config::jaas::{Jaas, decode_jaas, parse_jaas};

use crate::need;
use crate::support::dirs::Dir;
use crate::support::rng::Rng;
use crate::support::size::is_full;
use crate::support::{Kind, java, process};

const SECTIONS: [&str; 4] = ["Server", "Quorum-2.x", "_a$", "*"];
const WORDS: [&str; 9] = ["a", "true", "user_x", "com.sun.M", "k-1.2", "$x", "*", "é表", "ab/cd"];
const FLAGS: [&str; 6] = ["required", "REQUISITE", "Sufficient", "optional", "optional", "required"];
const SPACES: [&str; 17] = [
    " ",
    " ",
    "\n",
    "\t",
    "\r\n",
    "\r",
    "\x0c",
    "\x01",
    "// a;\"\n",
    "/* ; \n' */",
    "/**/",
    "/*/ **/",
    " / b}\n",
    "//\r",
    "/*\r\n*/",
    " /\n}\n",
    " /\r\n",
];
/// The parts of a string.
const PARTS: [&str; 36] = [
    "a",
    "/etc/k",
    "zk/h@R",
    " ",
    "\u{a0}",
    "é表😀",
    ";",
    "}",
    "{",
    "=",
    "#",
    "//",
    "/*",
    "$",
    "${p}",
    "${/}",
    "${empty}",
    "${{p}}",
    "${{",
    "${",
    "\\\\",
    "\\\"",
    "\\'",
    "\\n",
    "\\t",
    "\\r",
    "\\a\\b\\f\\v",
    "\\0",
    "\\7",
    "\\101",
    "\\477",
    "\\351",
    "8",
    "\\u0041",
    "\\q",
    "\\\n",
];
/// Tokens that are inserted at random, which mostly makes the file invalid.
const STRAYS: [&str; 12] = ["{", "}", ";", "=", ",", "12", "-x", "#", "@", "\"", "'", "/*"];

fn quoted(rng: &mut Rng, text: &str) -> String {
    let quote = rng.weighted(&[(3, '"'), (1, '\'')]);
    let end = if rng.chance(5) { *rng.pick(&['\n', '\r']) } else { quote };
    format!("{quote}{text}{end}")
}

fn name(rng: &mut Rng, word: &str) -> String {
    if rng.chance(20) { quoted(rng, word) } else { word.to_owned() }
}

fn word_or_string(rng: &mut Rng, percent_quoted: usize) -> String {
    if !rng.chance(percent_quoted) {
        // The last word is rare, because it excuses a file.
        let rare = usize::from(!rng.chance(10));
        return (*rng.pick(&WORDS[..WORDS.len() - rare])).to_owned();
    }
    let text: String = (0..rng.below(4)).map(|_| *rng.pick(&PARTS)).collect();
    quoted(rng, &text)
}

fn file(seed: u64) -> String {
    let rng = &mut Rng::new(seed);
    let mut tokens = Vec::new();
    let first = rng.below(SECTIONS.len());
    for section in SECTIONS.iter().cycle().skip(first).take(1 + rng.below(2)) {
        tokens.extend([name(rng, section), "{".to_owned()]);
        for _ in 0..rng.below(3) {
            let flag = *rng.pick(&FLAGS);
            tokens.extend([word_or_string(rng, 10), name(rng, flag)]);
            for _ in 0..rng.below(4) {
                tokens.extend([word_or_string(rng, 15), "=".to_owned(), word_or_string(rng, 70)]);
            }
            tokens.push(";".to_owned());
        }
        tokens.extend(["}", ";"].map(str::to_owned));
    }
    if rng.chance(15) {
        tokens.insert(rng.below(tokens.len() + 1), (*rng.pick(&STRAYS)).to_owned());
    }
    let mut text = String::new();
    for token in tokens {
        let is_letter = |c: char| !"{};=\"'".contains(c);
        let needs_space = text.ends_with(is_letter) && token.starts_with(is_letter);
        text.extend((0..usize::from(needs_space) + rng.below(2)).map(|_| *rng.pick(&SPACES)));
        text.push_str(&token);
    }
    text
}

/// Formats the sections as `Sections.java` does.
fn describe(jaas: &Jaas) -> String {
    let hex = |text: &str| text.bytes().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
    let mut parts = Vec::new();
    for section in SECTIONS.iter().filter_map(|name| jaas.section(name)) {
        for module in &section.modules {
            let options =
                module.options.iter().map(|(key, value)| format!("{}={}", hex(key), hex(value.reveal())));
            let options = Vec::from_iter(BTreeSet::from_iter(options)).join(",");
            let flag = format!("{:?}", module.flag).to_lowercase();
            parts.push(format!("{}/{}/{flag}/{options};", section.name, hex(&module.class)));
        }
    }
    parts.concat() + "."
}

#[test]
fn a_file_that_the_jdk_accepts_has_the_same_meaning() {
    let mut command = need!("JAAS files in the JDK", java::java(Kind::Java396));
    let count = if is_full() { 100_000 } else { 5000 };
    let dir = Dir::new("jaas");
    let files: Vec<String> = (0..count).map(file).collect();
    for (seed, text) in files.iter().enumerate() {
        dir.write(&seed.to_string(), text);
    }
    command.args(["-Dp=/value", "-Dempty="]);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/jaas/Sections.java"));
    command.arg(dir.path()).arg(count.to_string()).args(SECTIONS);
    let (_, output) = process::run(command, None, Duration::from_secs(600)).unwrap();
    let theirs: Vec<&str> = output.lines().filter_map(|line| line.strip_prefix("file ")).collect();
    assert_eq!(theirs.len(), files.len(), "{output}");

    let property = |name: &str| {
        [("p", "/value"), ("empty", "")].iter().find(|own| own.0 == name).map(|own| own.1.to_owned())
    };
    let mut compared = 0;
    let mut wrong = Vec::new();
    for (seed, (text, java)) in
        files.iter().zip(theirs).enumerate().filter(|(_, (_, java))| *java != "refused")
    {
        match parse_jaas(&decode_jaas(text.as_bytes()).unwrap(), &property) {
            Ok(jaas) if !jaas.bare_slashes.is_empty() => {}
            Ok(jaas) if describe(&jaas) == java => compared += 1,
            ours => wrong.push(format!(
                "seed {seed}: {text:?}\n  java: {java}\n  ours: {:?}",
                ours.map(|jaas| describe(&jaas))
            )),
        }
    }
    println!("{compared} of {count} files were accepted by the JDK and have the same meaning");
    assert!(wrong.is_empty(), "{} files differ:\n{}", wrong.len(), wrong[..wrong.len().min(8)].join("\n"));
    assert!(compared > count / 3, "only {compared} files were valid");
}
