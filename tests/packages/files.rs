//! Tests of the package contents: file lists, configuration files, man pages, shell completions and scripts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::need;
use crate::support::dirs::Dir;
use crate::support::pki::require_tool;
use crate::support::{ox, process};

const LIMIT: Duration = Duration::from_secs(60);

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the files in the repository that match `source`, whose file name may contain one `*`.
fn glob(source: &str) -> Vec<PathBuf> {
    let path = root().join(source);
    let folder = path.parent().expect("a folder");
    let name = path.file_name().expect("a name").to_string_lossy();
    let (before, behind) = name.split_once('*').unwrap_or((&name, ""));
    let fits = |file: &str| {
        if name.contains('*') { file.starts_with(before) && file.ends_with(behind) } else { file == name }
    };
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    files
        .map(|file| file.path())
        .filter(|path| fits(&path.file_name().expect("a name").to_string_lossy()))
        .collect()
}

/// Returns the paths and permissions of the files in one package format. Empty placeholders stand in for
/// generated files.
fn layout(format: &str) -> BTreeMap<String, u32> {
    let home = Dir::new("layout");
    let generated = "oxkeeper sbom.cdx.json THIRD-PARTY.txt.gz manual/packages.md man/oxkeeper.1.gz \
                     completions/oxkeeper.bash completions/_oxkeeper completions/oxkeeper.fish";
    for name in generated.split_whitespace() {
        home.write(&format!("generated/{name}"), "");
    }
    let mut command = Command::new("sh");
    command.args(["-c", r#""$0" "$1" generated root && find root -type f -printf '%P %m\n'"#]);
    command.arg(root().join("packaging/layout.sh")).arg(format).current_dir(home.path());
    let (status, listed) = process::run(command, None, LIMIT).expect("an end");
    assert!(status.success(), "{listed}");
    let files = listed.lines().map(|line| line.rsplit_once(' ').expect(line));
    files.map(|(path, mode)| (path.to_owned(), u32::from_str_radix(mode, 8).expect(mode))).collect()
}

const COLLECTION: &str = "share/ansible/collections/ansible_collections/oxkeeper/ensemble";

#[test]
fn both_packages_keep_the_released_files_in_their_places() {
    for (format, units) in [("deb", "lib/systemd/system"), ("rpm", "usr/lib/systemd/system")] {
        let files = layout(format);
        for (path, mode) in [
            ("usr/bin/oxkeeper", 0o755),
            ("usr/libexec/oxkeeper/install-configuration", 0o755),
            ("usr/libexec/oxkeeper/zkEnv.sh", 0o644),
            ("usr/libexec/oxkeeper/zkServer.sh", 0o755),
            ("usr/libexec/oxkeeper/zkCli.sh", 0o755),
            (&format!("{units}/oxkeeper.service"), 0o644),
            (&format!("{units}/oxkeeper@.service"), 0o644),
            (&format!("{units}/oxkeeper-backup.service"), 0o644),
            (&format!("{units}/oxkeeper-backup.timer"), 0o644),
            ("usr/lib/sysusers.d/oxkeeper.conf", 0o644),
            ("usr/lib/tmpfiles.d/oxkeeper.conf", 0o644),
            ("usr/share/oxkeeper/systemd/zookeeper.conf", 0o644),
            ("usr/share/oxkeeper/prometheus/rules.yml", 0o644),
            ("usr/share/oxkeeper/grafana/oxkeeper.json", 0o644),
            (&format!("usr/{COLLECTION}/playbooks/apply.yml"), 0o644),
            (&format!("usr/{COLLECTION}/playbooks/files/member/main.sh"), 0o644),
            ("usr/share/doc/oxkeeper/examples/zoo.cfg.mrs", 0o644),
            ("usr/share/doc/oxkeeper/images/console-overview.png", 0o644),
        ] {
            assert_eq!(files.get(path), Some(&mode), "{format}: {path}");
        }
        for name in ["zoo.cfg", "jaas.conf", "java.env", "logging"] {
            assert_eq!(files.get(&format!("usr/share/oxkeeper/defaults/{name}")), Some(&0o644));
            // dpkg would prompt for a file that the deb owns, so its script installs them instead.
            assert_eq!(files.get(&format!("etc/oxkeeper/{name}")), (format == "rpm").then_some(&0o640));
        }
    }
}

#[test]
fn the_deb_keeps_needrestart_from_restarting_its_units() {
    let files = layout("deb");
    let in_etc: Vec<_> = files.keys().filter(|path| path.starts_with("etc/")).collect();
    assert_eq!(in_etc, ["etc/needrestart/conf.d/oxkeeper.conf"]);
    assert_eq!(include_str!("../../packaging/deb/conffiles"), format!("/{}\n", in_etc[0]));
}

#[test]
fn the_tarball_has_the_layout_of_zookeepers() {
    let files = layout("tar");
    for (path, mode) in [("bin/oxkeeper", 0o755), ("bin/zkServer.sh", 0o755), ("conf/zoo_sample.cfg", 0o644)]
    {
        assert_eq!(files.get(path), Some(&mode), "{path}");
    }
    assert!(files.contains_key(&format!("{COLLECTION}/playbooks/apply.yml")));
    assert!(!files.contains_key("conf/zoo.cfg"), "unpacking a newer tarball would overwrite it");
}

#[test]
fn every_package_has_the_attribution_notice() {
    for (format, path) in [
        ("deb", "usr/share/doc/oxkeeper/NOTICE"),
        ("rpm", "usr/share/licenses/oxkeeper/NOTICE"),
        ("tar", "NOTICE"),
    ] {
        assert_eq!(layout(format).get(path), Some(&0o644), "{format}");
    }
}

fn installed_manual() -> Dir {
    let manual = Dir::new("manual");
    let mut stage = Command::new(root().join("packaging/manual.sh"));
    stage.arg(manual.path());
    let (status, said) = process::run(stage, None, LIMIT).expect("an end");
    assert!(status.success(), "{said}");
    // Both the deb and the rpm package install the images in this directory.
    std::os::unix::fs::symlink(root().join("docs/images"), manual.path().join("images")).expect("a link");
    manual
}

/// Returns the files in `folder` and below it.
fn files_below(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a directory").map(|entry| entry.expect("a file").path());
    entries.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

#[test]
fn the_pages_and_sections_that_messages_units_and_rules_name_are_installed() {
    let manual = installed_manual();
    let link = regex::Regex::new(r"\b([a-z][a-z-]*\.md)\b(?:#([a-z0-9_-]+))?").expect("a pattern");
    let anchor_of = |heading: &str| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
    };
    let mut links = BTreeMap::new();
    for file in
        ["src", "conf", "systemd", "packaging"].iter().flat_map(|name| files_below(&root().join(name)))
    {
        let Ok(text) = fs::read_to_string(&file) else { continue };
        for found in
            text.lines().filter(|line| line.contains(".md")).flat_map(|line| link.captures_iter(line))
        {
            links.insert((found[1].to_owned(), found.get(2).map(|at| at.as_str().to_owned())), file.clone());
        }
    }
    assert!(links.len() > 50, "{links:?}");
    for ((page, anchor), file) in links {
        let text = fs::read_to_string(manual.path().join(&page));
        let text = text.unwrap_or_else(|why| panic!("{} names {page}: {why}", file.display()));
        let Some(anchor) = anchor else { continue };
        let mut headings = text.lines().filter(|line| line.starts_with('#'));
        assert!(headings.any(|line| anchor_of(line) == anchor), "{} names {page}#{anchor}", file.display());
    }
}

#[test]
fn no_page_replaces_one_of_another_folder_when_installed() {
    let mut names = BTreeSet::new();
    for folder in ["docs/guide", "docs/reference", "docs/internals", "security"] {
        for page in fs::read_dir(root().join(folder)).expect(folder) {
            let page = page.expect("a file");
            assert!(names.insert(page.file_name()), "{}", page.path().display());
        }
    }
}

#[test]
fn every_link_of_the_installed_manual_leads_to_an_installed_file() {
    let manual = installed_manual();
    let files = fs::read_dir(manual.path()).expect("a directory").map(|file| file.expect("a file").path());
    let mut links = 0;
    for page in files.filter(|file| file.extension().is_some_and(|kind| kind == "md")) {
        let text = fs::read_to_string(&page).expect("a page");
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        // Skip URLs, and the patterns of `auth_to_local` rules, which only look like links.
        for target in targets.filter(|target| !target.is_empty() && !target.contains([':', '*'])) {
            assert!(manual.path().join(target).is_file(), "{}: {target}", page.display());
            links += 1;
        }
    }
    assert!(links > 50, "{links}");
}

#[test]
fn every_command_has_a_man_page_and_is_completed() {
    let home = Dir::new("generate");
    let into = home.path().to_str().expect("a path");
    let generate = |args: &[&str]| {
        process::run(ox::command(&[&["generate"], args].concat()), None, LIMIT).expect("an end")
    };
    let (status, said) = generate(&["man", into]);
    assert!(status.success(), "{said}");
    let (_, help) = process::run(ox::command(&["--help"]), None, LIMIT).expect("an end");
    let commands = ox::listed_commands(&help);
    assert!(commands.len() > 10 && commands.contains(&"serve"), "{help}");
    for command in &commands {
        let page = fs::read_to_string(home.path().join(format!("oxkeeper-{command}.1"))).expect(command);
        assert!(page.contains(".SH NAME") && page.contains(".SH SYNOPSIS"), "{page}");
    }
    let written = fs::read_dir(home.path()).expect("a directory").count();
    assert_eq!(written, commands.len() + 1, "hidden commands have no man page");
    for (shell, file) in [("bash", "oxkeeper.bash"), ("zsh", "_oxkeeper"), ("fish", "oxkeeper.fish")] {
        let (status, said) = generate(&["completions", shell, into]);
        assert!(status.success(), "{said}");
        let text = fs::read_to_string(home.path().join(file)).expect(file);
        assert!(commands.iter().all(|command| text.contains(command)), "{file}");
    }
    let (status, said) = generate(&["man", "/nowhere"]);
    assert_eq!(
        (status.code(), said.contains("check that the directory exists and is writable")),
        (Some(1), true),
        "{said}"
    );
    need!("man pages are read by man", require_tool("man"));
    for command in ["serve", "check", "status"] {
        let mut man = Command::new("man");
        man.args(["--warnings", "-l"]).arg(home.path().join(format!("oxkeeper-{command}.1")));
        man.env("MANPAGER", "cat").env("LC_ALL", "C.UTF-8").env("MANWIDTH", "120");
        let (status, page) = process::run(man, None, LIMIT).expect("an end");
        assert!(status.success() && page.contains(&format!("oxkeeper-{command}")), "{page}");
        assert!(!page.contains("warning:"), "{page}");
    }
}

#[test]
fn packaging_scripts_have_valid_syntax() {
    for folder in ["packaging/deb", "packaging/rpm", "packaging/wrappers"] {
        for file in glob(&format!("{folder}/*")) {
            let name = file.display().to_string();
            if ["changelog", "conffiles", "control", "copyright", "lintian-overrides", ".conf", ".spec"]
                .iter()
                .any(|text| name.ends_with(text))
            {
                continue;
            }
            let shell = if folder == "packaging/wrappers" { "bash" } else { "sh" };
            let mut command = Command::new(shell);
            command.arg("-n").arg(&file);
            let (status, said) = process::run(command, None, LIMIT).expect("an end");
            assert!(status.success(), "{name}: {said}");
        }
    }
}

#[test]
fn every_sample_configuration_passes_check() {
    let home = Dir::new("profiles");
    for file in glob("conf/zoo.cfg.*").iter().chain(&glob("packaging/etc/zoo.cfg")) {
        let text = fs::read_to_string(file).expect("a profile");
        // Point the configuration at the JAAS files in the repository instead of the installed ones.
        let jaas = root().join("conf").display().to_string();
        let text = text.replace("/etc/zookeeper/conf", "/etc/oxkeeper").replace(
            "java.security.auth.login.config=/etc/oxkeeper",
            &format!("java.security.auth.login.config={jaas}"),
        );
        let copy = home.write("zoo.cfg", &text);
        let copy = copy.to_str().expect("a path");
        fs::set_permissions(copy, fs::Permissions::from_mode(0o600)).expect("private");
        let (status, said) = process::run(ox::command(&["check", copy]), None, LIMIT).expect("an end");
        // The ensemble sample has no `myid`, and other samples refer to keys and keytabs that exist only in a
        // real installation. Apart from remarks about file permissions, no other problem is allowed.
        let wrong: Vec<&str> = said
            .lines()
            .filter(|line| line.starts_with("error: ") || line.starts_with("warning: "))
            .collect();
        let lacks = |line: &&str| {
            ["myid", "No such file", "this file does not exist"].iter().any(|text| line.contains(text))
        };
        assert!(status.success() || wrong.iter().any(lacks), "{}: {said}", file.display());
        assert!(
            wrong.iter().all(|line| lacks(line)
                || line.contains("is readable by other users")
                || line.contains("the current user cannot write")),
            "{}: {wrong:?}",
            file.display()
        );
    }
}
