//! The input loop of the interactive shell. It uses a line editor on a terminal, and reads plain lines
//! otherwise.
//!
//! # Invariants
//!
//! * `addauth` lines are never written to the history file, because they may contain a password.

use super::complete::{ShellCompleter, children_of};
use super::link::EditedLine;
use super::options::split_commands;
use super::{LoopAction, Shell, locale};
use crate::common::input::read_line;
use crate::common::output;
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{ColorMode, CompletionType, Config, Editor};
use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

/// Maximum number of lines in the shell's history file.
const SHELL_HISTORY_LINES: usize = 1000;

/// The length at which a line is taken for endless. It is far above any `jute.maxbuffer` in use.
const SHELL_LINE_BYTES: usize = 256 << 20;

/// Reads and executes lines until `quit` or the end of the input.
pub(crate) fn run(shell: &mut Shell) {
    if !shell.printer.json {
        println!("Welcome to ZooKeeper!\nJLine support is enabled");
    }
    shell.wait_for_connection();
    // The line editor supports only UTF-8.
    if std::io::stdin().is_terminal()
        && std::io::stdout().is_terminal()
        && locale::chinese_charset().is_none()
    {
        match run_with_editor(shell) {
            Ok(()) => return,
            Err(e) => eprintln!(
                "cannot use the line editor on this terminal ({e}); continuing without line editing"
            ),
        }
    }
    run_plain(shell);
}

/// Reads lines without an editor. Like `zkCli.sh`, it prints prompts even if the output is a pipe.
fn run_plain(shell: &mut Shell) {
    let stdin = std::io::stdin();
    let echoed = stdin.is_terminal() && std::io::stdout().is_terminal();
    let mut line = Vec::new();
    loop {
        if !shell.printer.json {
            print!("{}", shell.prompt());
            let _ = output::stdout().flush();
        }
        match read_line(&mut stdin.lock(), &mut line, SHELL_LINE_BYTES) {
            Ok(()) if line.is_empty() => break,
            Ok(()) if line.len() == SHELL_LINE_BYTES => {
                let limit = SHELL_LINE_BYTES >> 20;
                return shell
                    .report_lost_input(format!("Cannot read the input: a line has {limit} MiB or more"));
            }
            Ok(()) => {}
            Err(error) => return shell.report_lost_input(format!("Cannot read the input: {error}")),
        }
        // Scripts expect each result on a line of its own, so the prompt line must be ended even if no
        // terminal echoes the input. The command itself is not echoed, because it may contain a password.
        if !shell.printer.json && !echoed {
            println!();
        }
        let Some(line) = locale::decode_input(&line) else {
            shell.reject_line();
            continue;
        };
        if shell.execute_line(line.trim_end_matches(['\n', '\r'])) == LoopAction::Quit {
            return;
        }
    }
    if !shell.printer.json {
        println!();
    }
}

/// Reads lines with the line editor, which provides history and completion.
fn run_with_editor(shell: &mut Shell) -> rustyline::Result<()> {
    let config = Config::builder()
        .max_history_size(SHELL_HISTORY_LINES)?
        .completion_type(CompletionType::List)
        .color_mode(ColorMode::Disabled)
        .build();
    let mut editor: Editor<ShellCompleter, FileHistory> = Editor::with_config(config)?;
    let children = Arc::new(Mutex::new(children_of(shell.zk())));
    let edited = shell.event_printer.edited.clone();
    editor.set_helper(Some(ShellCompleter { children: children.clone(), edited: edited.clone() }));
    let file = history_file();
    if let Some(file) = &file {
        let _ = editor.load_history(file);
    }
    // Watch events are printed directly. With an external printer, rustyline waits for the terminal although it has
    // input in its buffer, so a pasted command would stay unseen until the next key runs it.
    'input: loop {
        let prompt = shell.prompt();
        edited.lock().prompt.clone_from(&prompt);
        let input = editor.readline(&prompt);
        *edited.lock() = EditedLine::default();
        let text = match input {
            Ok(text) => text,
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => break,
            Err(e) => return Err(e),
        };
        // A bracketed paste can hold several lines.
        for line in split_commands(&text) {
            if !line.trim_start().starts_with("addauth") {
                let _ = editor.add_history_entry(line);
            }
            if shell.execute_line(line) == LoopAction::Quit {
                break 'input;
            }
        }
        // The command may have been `connect`, so point completion at the current session.
        if let Ok(mut children) = children.lock() {
            *children = children_of(shell.zk());
        }
    }
    if let Some(file) = &file {
        let _ = editor.append_history(file);
    }
    Ok(())
}

/// Returns the path of `~/.oxkeeper_history`, or `None` if `HOME` is unset or empty.
fn history_file() -> Option<PathBuf> {
    std::env::var_os("HOME").filter(|home| !home.is_empty()).map(|home| {
        let mut path = PathBuf::from(home);
        path.push(".oxkeeper_history");
        path
    })
}
