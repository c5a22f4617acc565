//! Reports an audit file that would end with the migration. ZooKeeper takes its name from the configuration of log4j or
//! Logback, which Oxkeeper does not read.

use super::action::{Readiness, Urgency};
use super::process::JavaProcess;
use crate::config::Settings;
use crate::config::finding::clip;

pub(super) fn check(settings: &Settings, process: Option<&JavaProcess>, report: &mut Readiness) {
    if settings.audit.file.is_some() {
        return;
    }
    let subject = match process.and_then(|process| process.audit_file.as_ref()) {
        Some(file) => format!("ZooKeeper's audit file {}", clip(&file.to_string_lossy())),
        None if settings.audit.enable => "any audit file that ZooKeeper writes".to_owned(),
        None => return,
    };
    let (result, keys) = match settings.audit.enable {
        true => ("the records would go to the server's log", "audit.file"),
        false => ("no records would be written", "audit.enable=true and audit.file"),
    };
    report.add(
        "audit-file",
        Urgency::Advised,
        format!("{subject} would end, and {result}"),
        format!("set {keys}, with a new file in a directory that the service may write to (see audit.md)"),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(settings: &Settings, process: Option<&JavaProcess>) -> String {
        let mut report = Readiness::default();
        check(settings, process, &mut report);
        report.actions.into_iter().map(|action| action.problem).collect()
    }

    #[test]
    fn an_audit_trail_is_reported_until_it_has_a_file() {
        let mut settings = Settings::default();
        let mut process = JavaProcess::default();
        assert_eq!(problems(&settings, Some(&process)), "");
        process.audit_file = Some("/log/zk-audit.log".into());
        assert!(problems(&settings, Some(&process)).contains("/log/zk-audit.log would end, and no records"));
        settings.audit.enable = true;
        assert!(problems(&settings, None).contains("would go to the server's log"));
        settings.audit.file = Some("/log/audit.log".into());
        assert_eq!(problems(&settings, Some(&process)), "");
    }
}
