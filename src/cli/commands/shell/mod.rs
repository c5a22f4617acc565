//! `oxkeeper shell`: a replacement for `zkCli.sh` with the same commands, flags, output and exit codes.
//!
//! If a command follows the options, the shell runs that command and exits. Otherwise it is interactive. The
//! exit code is that of the last command: 0 for success, 1 for a failure, or 127 for an unknown command.
//! It is never 0 if input or output was lost.
//!
//! As in `zkCli.sh`, results go to standard output, and notes and errors go to standard error. With `--json`,
//! everything goes to standard output as one JSON object per line.

mod answer;
mod complete;
mod interactive;
mod link;
pub(crate) mod locale;
mod messages;
mod options;
mod quota;
mod reads;
mod session;
mod set_acls;
pub(crate) mod startup;
mod table;
mod walk;
mod watching;
mod writes;

use crate::client::properties::JAAS_CONFIG;
use crate::client::{Client, ClientError};
use crate::common::exit::ExitStatus;
use crate::common::output::{self, report_write_error};
use answer::{ShellError, ShellOutput, ShellPrinter};
use link::{EventPrinter, ShellSession};
pub(crate) use startup::EXAMPLES;
use startup::ShellOptions;
use std::cell::Cell;
use std::future::Future;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long the shell waits for its session to be established before it shows the first prompt anyway, in
/// milliseconds.
const SHELL_SETTLE_MS: u64 = 300;

/// How long a single command waits for the close of its session. Its result does not depend on the reply.
const SHELL_CLOSE_WAIT: Duration = Duration::from_millis(300);

/// Tells the input loop whether to continue after a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LoopAction {
    /// Read the next line.
    Continue,
    /// Exit the shell.
    Quit,
}

/// The state of a running shell.
pub(crate) struct Shell {
    startup: ShellOptions,
    printer: ShellPrinter,
    event_printer: EventPrinter,
    session: ShellSession,
    /// The connect string of the current session.
    host: String,
    /// The lines entered since the shell started, for `history` and `redo`.
    history: Vec<String>,
    /// The number of the current line, which is shown in the prompt and is its index in `history`.
    count: usize,
    /// Exit code of the last command.
    exit: ExitStatus,
    /// Whether a result could not be written, as on a full disk.
    has_lost_output: Cell<bool>,
    /// Whether a line could not be read, and was not executed.
    has_lost_input: bool,
}

/// Runs the shell with the arguments that follow `shell` on the command line, and returns the exit code.
pub(crate) fn run(args: &[String]) -> ExitStatus {
    let (mut startup, complaint) = ShellOptions::parse(args);
    startup.apply_environment(|name| std::env::var(name).ok());
    crate::os::zone::select(startup.login.property("user.timezone"));
    if let Some(charset) = locale::chinese_charset().filter(|_| !startup.json) {
        output::set_charset(charset);
    }
    let voice = ShellPrinter { json: startup.json };
    let names_jaas_file = ShellOptions::parse(args).0.login.property(JAAS_CONFIG).is_some();
    if let Some(complaint) = complaint {
        ShellError { message: complaint, exit: ExitStatus::Usage, code: None }.print(voice);
        return ExitStatus::Usage;
    }
    if startup.help {
        let text = format!("{}{}\n{EXAMPLES}", startup::USAGE, table::usages());
        voice.print(&ShellOutput::Line("usage", text.trim_end_matches('\n').to_owned()));
        return ExitStatus::Success;
    }
    // This must happen before the first thread is started. `connection` selects `krb5.conf`. The Kerberos
    // library takes that path only from the environment, which cannot be changed safely once there are other
    // threads.
    let servers = match startup.connection() {
        Ok(connection) => connection.connect_string(),
        Err(why) => {
            ShellError { message: why.to_string(), exit: ExitStatus::Usage, code: None }.print(voice);
            return ExitStatus::Usage;
        }
    };
    if !voice.json {
        voice.print(&ShellOutput::Line("connecting", format!("Connecting to {servers}")));
    }
    if !names_jaas_file && let Some(why) = startup.drop_unusable_jaas_login() {
        voice.print(&ShellOutput::Note(format!("WARN: continuing without authentication: {why}")));
    }
    let command = startup.command.clone();
    let mut shell = match Shell::start(startup, servers, voice) {
        Ok(shell) => shell,
        Err(failure) => {
            failure.print(voice);
            return failure.exit;
        }
    };
    match command {
        Some(words) => {
            shell.process(&words);
            // As with `zkCli.sh`, an ephemeral znode outlives the command by the session timeout.
            if words.first().is_some_and(|name| name != "create") {
                shell.close_quietly();
            }
        }
        None => interactive::run(&mut shell),
    }
    shell.exit.worse(ExitStatus::failure_if(shell.has_lost_input || shell.has_lost_output.get()))
}

pub(crate) fn is_command(name: &str) -> bool {
    table::find(name).is_some()
}

/// Parses a line as the shell would, without executing it. Returns the words of the command without its
/// flags, or the error message that the shell would print. The fuzz tests use this.
pub fn parse_line(line: &str) -> Result<Vec<String>, String> {
    let words = options::split_line(line);
    let name = words.first().map(String::as_str).unwrap_or_default();
    let command = table::find(name).ok_or_else(|| format!("Command not found: Command not found {name}"))?;
    table::parse(command, &words).map(|(parsed, _)| parsed.args).map_err(|failure| failure.message)
}

/// Parses the arguments of `oxkeeper shell` without executing anything, and returns the command in them, if
/// any. The fuzz tests use this.
pub fn parse_arguments(args: &[String]) -> Option<Vec<String>> {
    ShellOptions::parse(args).0.command
}

impl Shell {
    fn start(startup: ShellOptions, host: String, voice: ShellPrinter) -> Result<Shell, ShellError> {
        // A program that runs a single command with `--json` expects only that command's output, so session
        // state events are suppressed.
        let states = !(voice.json && startup.command.is_some());
        let watching = EventPrinter::new(voice, states);
        let link = open_session(&startup, &host, &watching)?;
        Ok(Shell {
            startup,
            printer: voice,
            event_printer: watching,
            session: link,
            host,
            history: Vec::new(),
            count: 0,
            exit: ExitStatus::Success,
            has_lost_output: Cell::new(false),
            has_lost_input: false,
        })
    }

    /// Closes the current session and opens a new one with `host`.
    fn connect(&mut self, host: &str) -> Result<(), ShellError> {
        self.wait(self.zk().close());
        self.session = open_session(&self.startup, host, &self.event_printer)?;
        host.clone_into(&mut self.host);
        Ok(())
    }

    /// Waits briefly for a new session to be established, so that the prompt shows `CONNECTED` if the server
    /// responds quickly.
    fn wait_for_connection(&self) {
        let _ = self.wait(self.zk().wait_connected(Duration::from_millis(SHELL_SETTLE_MS)));
    }

    /// Closes the session of a single command, which monitoring would otherwise count as expired.
    fn close_quietly(&self) {
        self.event_printer.enabled.store(false, Ordering::Relaxed);
        let _ = self.wait(async { tokio::time::timeout(SHELL_CLOSE_WAIT, self.zk().close()).await });
    }

    /// Returns a client handle for the current session.
    fn zk(&self) -> Client {
        self.session.client().clone()
    }

    /// Waits for an operation, and turns its error into a message that refers to `path`.
    fn run<T>(
        &self,
        path: &str,
        operation: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ShellError> {
        self.wait(operation).map_err(|e| ShellError::from_client_error(&e, path))
    }

    fn wait<F: Future>(&self, operation: F) -> F::Output {
        self.session.wait(operation)
    }

    fn print(&self, answer: ShellOutput) {
        let written = self.printer.try_print(&answer);
        if !self.has_lost_output.get() {
            self.has_lost_output.set(report_write_error("shell", written));
        }
    }

    /// Prints why a part of the current command was not carried out, and makes its exit code 1.
    fn print_failure(&mut self, answer: ShellOutput) {
        self.print(answer);
        self.exit = ExitStatus::Failure;
    }

    fn prompt(&self) -> String {
        format!("[zk: {}({}) {}] ", self.host, self.session.state_name(), self.count)
    }

    /// Executes one line of an interactive session and records it in the history.
    fn execute_line(&mut self, line: &str) -> LoopAction {
        let words = options::split_line(line);
        if words.is_empty() {
            return LoopAction::Continue;
        }
        self.history.push(line.to_owned());
        let next = self.process(&words);
        self.count += 1;
        next
    }

    /// Reports a line of the input that is not text in the expected character set.
    fn reject_line(&mut self) {
        let charset = locale::chinese_charset().unwrap_or_default();
        let message =
            format!("This line is not valid {charset}, so it was skipped; convert the input, or set LANG");
        self.report_lost_input(message);
    }

    fn report_lost_input(&mut self, message: String) {
        ShellError::usage(message).print(self.printer);
        self.has_lost_input = true;
    }

    /// Executes one command, prints its error if it fails, and records its exit code.
    fn process(&mut self, words: &[String]) -> LoopAction {
        let previous = std::mem::replace(&mut self.exit, ExitStatus::Success);
        match self.dispatch(words) {
            Ok(LoopAction::Continue) => LoopAction::Continue,
            Ok(LoopAction::Quit) => {
                self.exit = previous;
                LoopAction::Quit
            }
            Err(failure) => {
                failure.print(self.printer);
                self.exit = failure.exit;
                LoopAction::Continue
            }
        }
    }

    fn dispatch(&mut self, words: &[String]) -> Result<LoopAction, ShellError> {
        let name = words.first().map(String::as_str).unwrap_or_default();
        let Some(command) = table::find(name) else {
            if let Some(text) = table::help(words) {
                self.print(ShellOutput::Line("help", text));
                return Ok(LoopAction::Continue);
            }
            if !self.printer.json {
                self.print(ShellOutput::Note(table::overview().trim_end_matches('\n').to_owned()));
            }
            let message = format!("Command not found: Command not found {name}");
            return Err(ShellError { message, exit: ExitStatus::UnknownCommand, code: None });
        };
        let argument = words.get(1).map(String::as_str);
        // The shell handles these commands itself. Unlike the others, they work without a live session.
        match command.name {
            "quit" => {
                self.wait(self.zk().close());
                return Ok(LoopAction::Quit);
            }
            "redo" => {
                if let Some(number) = argument {
                    self.redo(number)?;
                }
            }
            "history" => self.show_history(),
            "printwatches" => self.print_watches(argument),
            "connect" => {
                let host = argument.map_or_else(|| self.host.clone(), str::to_owned);
                self.connect(&host)?;
            }
            _ => {}
        }
        if !self.session.is_alive() {
            self.print(ShellOutput::Line("state", "Not connected".into()));
            if command.run.is_some() {
                self.exit = ExitStatus::Failure;
            }
            return Ok(LoopAction::Continue);
        }
        if let Some(run) = command.run {
            let (parsed, note) = table::parse(command, words)?;
            if let Some(note) = note {
                self.print(ShellOutput::Note(note));
            }
            run(self, &parsed).map_err(|failure| failure.or_usage(|| command.usage_text()))?;
        }
        Ok(LoopAction::Continue)
    }

    /// Executes the history entry with the given number again.
    fn redo(&mut self, number: &str) -> Result<(), ShellError> {
        let wrong = || ShellError::usage("Command index out of range");
        let number: i64 =
            number.parse().map_err(|_| ShellError::usage(format!("For input string: \"{number}\"")))?;
        let index = usize::try_from(number).ok().filter(|n| *n < self.count).ok_or_else(wrong)?;
        let line = self.history.get(index).cloned().ok_or_else(wrong)?;
        let words = options::split_line(&line);
        if words.first().is_some_and(|w| w == "redo") {
            return Err(ShellError::usage("No redoing redos"));
        }
        // Record the repeated command in the history in place of the `redo` line.
        if let Some(own) = self.history.get_mut(self.count) {
            *own = line;
        }
        self.process(&words);
        Ok(())
    }

    fn show_history(&self) {
        for i in self.count.saturating_sub(10)..=self.count {
            let line = self.history.get(i).map_or("null", String::as_str);
            self.print(ShellOutput::Line("history", format!("{i} - {line}")));
        }
    }

    fn print_watches(&self, argument: Option<&str>) {
        let on = &self.event_printer.enabled;
        match argument {
            None => {
                let now = if on.load(Ordering::Relaxed) { "on" } else { "off" };
                self.print(ShellOutput::Line("printwatches", format!("printwatches is {now}")));
            }
            Some(word) => on.store(word == "on", Ordering::Relaxed),
        }
    }
}

/// Starts a session with `host`, and adds the identity from `--auth-file` if there is one.
///
/// The function waits for the session to be established only with `-waitforconnection` or when there is an
/// identity to add.
fn open_session(
    startup: &ShellOptions,
    host: &str,
    watching: &EventPrinter,
) -> Result<ShellSession, ShellError> {
    let wrong = |e: ClientError| ShellError { message: e.to_string(), exit: ExitStatus::Usage, code: None };
    let mut config = startup.client(host).map_err(wrong)?;
    config.queueing = startup.queueing();
    let identity = startup.connection().and_then(|connection| connection.identity()).map_err(wrong)?;
    let limit = config.timeout;
    let link = ShellSession::start(config, watching.clone()).map_err(wrong)?;
    if (startup.wait || identity.is_some())
        && let Err(e) = link.wait(link.client().wait_connected(limit))
    {
        link.wait(link.client().close());
        return Err(ShellError { message: e.to_string(), exit: ExitStatus::Failure, code: Some(e.code()) });
    }
    if let Some((scheme, auth)) = identity {
        let added = link.wait(link.client().add_auth(&scheme, auth.reveal().as_bytes()));
        added.map_err(|e| ShellError {
            message: e.to_string(),
            exit: ExitStatus::Failure,
            code: Some(e.code()),
        })?;
    }
    Ok(link)
}
