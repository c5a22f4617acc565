//! Tests every way of setting the server's log level.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::support::dirs::Dir;
use crate::support::{Spec, ox, process};
use crate::wrappers::wrappers;

const LIMIT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
enum Source {
    Flag,
    Variable,
    Log4jVariable,
    LoggingFile,
    Container,
    ContainerFile,
    /// An assignment in `java.env` that is not exported.
    Wrapper,
}

const SOURCES: [Source; 7] = [
    Source::Flag,
    Source::Variable,
    Source::Log4jVariable,
    Source::LoggingFile,
    Source::Container,
    Source::ContainerFile,
    Source::Wrapper,
];

/// Starts a server whose configuration has one warning and one error, and returns its output.
fn refused_start(source: Source, level: &str) -> String {
    let home = Dir::new("levels");
    let data = home.path().join("data");
    let config = home.write("zoo.cfg", &format!("dataDir={}\nclientPort=x\nmisspelt=1\n", data.display()));
    let mut command = match source {
        Source::Container | Source::ContainerFile => {
            ox::command(&["container", "zkServer.sh", "start-foreground"])
        }
        Source::Wrapper => Command::new(wrappers().join("zkServer.sh")),
        _ => ox::command(&["serve"]),
    };
    command.env_remove("OXKEEPER_LOG").env("ZOOCFGDIR", home.path()).env("OXKEEPER", ox::binary());
    match source {
        Source::Flag => command.arg("--log-level").arg(level),
        Source::Variable => command.env("OXKEEPER_LOG", level),
        Source::Log4jVariable => command.env("ZOO_LOG4J_PROP", format!("{level},R")),
        Source::LoggingFile => {
            command.arg("--logging").arg(home.write("logging", &format!("level={level}\n")))
        }
        Source::Container => command.env("OXKEEPER_LOG", "").env("ZOO_LOG_LEVEL", level),
        Source::ContainerFile => {
            command.env("ZOO_LOG_LEVEL_FILE", home.write("level", &format!("{level}\n")))
        }
        Source::Wrapper => {
            home.write("java.env", &format!("OXKEEPER_LOG={level}\n"));
            command.arg("start-foreground")
        }
    };
    command.arg(config);
    let (status, output) = process::run(command, None, LIMIT).expect("the start is refused");
    assert_eq!(status.code(), Some(2), "{source:?} {level}: {output}");
    output
}

#[test]
fn no_level_hides_the_reason_for_a_refused_start() {
    for source in SOURCES {
        for (level, shows_warnings) in
            [("WARNING", true), ("ALL", true), ("", true), ("loud", true), ("FATAL", false), ("OFF", false)]
        {
            let output = refused_start(source, level);
            let case = format!("{source:?} {level}: {output}");
            assert!(output.contains("clientPort"), "{case}");
            assert_eq!(output.contains("misspelt"), shows_warnings, "{case}");
            assert_eq!(output.contains("is not a log level, so info is used"), level == "loud", "{case}");
        }
    }
}

#[test]
fn a_reload_to_an_unknown_level_warns_and_uses_info() {
    let home = Dir::new("levels");
    let logging = home.write("logging", "level=notice\n");
    let spec = Spec::new().flag(&format!("--logging={}", logging.display()));
    let mut server = ox::start(&spec).expect("a server");
    let deadline = Instant::now() + LIMIT;
    let mut wait_for = |signal: Option<Signal>, text: &str| {
        if let Some(signal) = signal {
            server.process().signal(signal);
        }
        while !server.log().contains(text) {
            assert!(Instant::now() < deadline, "{text}: {}", server.log());
            sleep(Duration::from_millis(20));
        }
    };
    wait_for(None, "serving");
    fs::write(&logging, "level=loud\n").expect("written");
    wait_for(Some(Signal::HUP), "\"loud\" is not a log level");
    wait_for(Some(Signal::TERM), "server stopped");
}
