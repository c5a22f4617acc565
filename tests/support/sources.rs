//! Reads the production code, for the tests that search it.

use std::fs;
use std::path::{Path, PathBuf};

pub struct Line {
    pub file: PathBuf,
    pub number: usize,
    pub text: String,
}

/// The production code of a crate or a module, such as `core/zab`: all lines except comments and test modules.
pub fn lines(module: &str) -> Vec<Line> {
    let src = crate::repository::root().join("src");
    let mut files = Vec::new();
    let single = src.join(format!("{module}.rs"));
    if single.exists() {
        files.push(single);
    }
    collect_rust_files(&src.join(module), &mut files);
    assert!(!files.is_empty(), "the module {module} has no files");
    files.sort();
    let read = |file: &Path| fs::read_to_string(file).expect("a source file");
    let tests: Vec<PathBuf> = files.iter().flat_map(|file| test_modules(file, &read(file))).collect();
    let mut out = Vec::new();
    for file in files {
        if tests.iter().any(|test| file.with_extension("").starts_with(test)) {
            continue;
        }
        for (number, text) in production_lines(&read(&file)) {
            out.push(Line { file: file.clone(), number, text: text.to_owned() });
        }
    }
    out
}

/// Returns the lines of a file with their line numbers, leaving out comments and `#[cfg(test)]` modules.
///
/// This relies on rustfmt: an inline module ends at the first closing brace with the same indentation as its
/// declaration.
pub fn production_lines(text: &str) -> Vec<(usize, &str)> {
    let mut kept = Vec::new();
    let mut lines = (1..).zip(text.lines());
    let mut for_tests = false;
    while let Some((number, line)) = lines.next() {
        let code = line.trim_start();
        if code.starts_with("//") {
            continue;
        }
        if for_tests && declared_module(code).is_some() {
            if code.ends_with('{') {
                let end = format!("{}}}", &line[..line.len() - code.len()]);
                lines.find(|(_, line)| *line == end).expect("the end of a test module");
            }
        } else {
            kept.push((number, line));
        }
        for_tests = code == "#[cfg(test)]" || (for_tests && code.starts_with("#["));
    }
    kept
}

/// Returns the module name if the line is a `mod` declaration.
pub fn declared_module(code: &str) -> Option<&str> {
    let (visibility, rest) = code.split_once("mod ")?;
    let is_declaration = visibility.is_empty() || visibility.starts_with("pub");
    is_declaration.then(|| rest.trim_end_matches([';', '{', ' ']))
}

/// Returns the paths, without extension, of the test modules that `file` declares.
pub fn test_modules(file: &Path, text: &str) -> Vec<PathBuf> {
    let folder = file.parent().expect("a folder");
    let children = if file.ends_with("mod.rs") || file.ends_with("lib.rs") {
        folder.to_owned()
    } else {
        file.with_extension("")
    };
    let mut found = Vec::new();
    for item in text.split("#[cfg(test)]\n").skip(1) {
        let line = item.lines().next().unwrap_or_default().trim_start();
        if let Some(path) = line.strip_prefix("#[path = \"").and_then(|rest| rest.strip_suffix("\"]")) {
            found.push(folder.join(path).with_extension(""));
        } else if let Some(name) = declared_module(line).filter(|_| line.ends_with(';')) {
            found.push(children.join(name));
        }
    }
    found
}

pub fn collect_rust_files(dir: &Path, out: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(dir) else { return };
    for entry in entries {
        let path = entry.expect("a directory entry").path();
        if path.is_dir() {
            collect_rust_files(&path, out);
        } else if path.extension().is_some_and(|e| e == "rs") {
            out.push(path);
        }
    }
}
