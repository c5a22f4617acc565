//! `oxkeeper promote`: makes the site of the member that runs here the active one.
//!
//! # Invariants
//!
//! * The member decides ([`crate::zab::sites`]); this command asks for the promotion once, and otherwise only watches.
//! * Exits with status 0 when this site serves or a dry run finds no objection, with 1 when the member refused or did not
//!   answer or the site does not serve in time, with 2 when nobody could be asked.
//! * A failure after the request was sent says what may have changed.

use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Args;

use super::rescue::{self, AskError};
use crate::limits::{HEARTBEAT_TIMEOUT_MS, RESCUE_PATIENCE_MS, SWITCH_TIMEOUT_MS};
use crate::zab::sites::{Promotion, PromotionReport, SiteState, Verdict};

const POLL: Duration = Duration::from_millis(50);

/// How often the command shows that it is still waiting for the active site to time out.
const WAIT_NOTICE: Duration = Duration::from_secs(2);

/// The leader may still hand over while the end of the request is on its way there.
const SWITCH_GIVEN_UP: Duration = Duration::from_millis(SWITCH_TIMEOUT_MS + HEARTBEAT_TIMEOUT_MS);

/// The shortest wait for an answer, whatever `--timeout` says: longer than the server waits for its member.
const MIN_PATIENCE: Duration = Duration::from_millis(RESCUE_PATIENCE_MS + 1000);

const LAPSED: &str =
    "no majority of this site answered in time, or the active site answered again; nothing was changed";

const STILL_IN_DOUBT: &str = "Nothing was changed. If syncLimit ticks take longer, raise --timeout. Otherwise those members \
    can still reach the active site: run oxkeeper promote --dry-run on one of them.";

const NOT_HANDED_OVER: &str = "the other site did not hand over and stays active: see its leader's log";

const RECORDED: &str = "The promotion is recorded and stays in force: this site has the votes, and the other site stops \
    serving as soon as it reaches this member. To complete it, start the members of this site. To withdraw it, start the \
    other site while it can reach this member, and run oxkeeper promote --force there.";

const UNKNOWN: &str = "The promotion may be recorded. Run oxkeeper promote --dry-run here before the other site serves \
    again: it shows which site is the active one. To withdraw a recorded promotion, start the other site while it can reach \
    this member, and run oxkeeper promote --force there.";

/// Make the standby site the active one
///
/// Run it as root on one member of the standby site; the server needs secondSite.servers and rescue.socket. It
/// prints the members, the most advanced copy and how much that may lack, and waits until this site serves. Without
/// --planned, first make sure that the other site is down and not only cut off.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper promote --planned --config /etc/oxkeeper/zoo.cfg
  oxkeeper promote --dry-run --config /etc/oxkeeper/zoo.cfg")]
pub struct PromoteArgs {
    #[command(flatten)]
    socket: rescue::SocketArgs,
    /// Print the plan and change nothing
    #[arg(long)]
    dry_run: bool,
    /// The active site lives: it hands over, and no write is lost
    #[arg(long, conflicts_with = "force")]
    planned: bool,
    /// Go on although the other site answers or may have newer data
    #[arg(long)]
    force: bool,
    /// How long to wait for a silent site to time out, and then until this site serves
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    timeout: u32,
}

/// Runs `oxkeeper promote`; returns the exit code.
pub fn run(args: &PromoteArgs) -> i32 {
    rescue::print(promote(args))
}

fn promote(args: &PromoteArgs) -> Result<String, i32> {
    let asked = Promotion { planned: args.planned, force: args.force, dry_run: args.dry_run };
    if !args.planned && !args.force {
        wait_for_timeout_of_active_site(args)?;
    }
    let if_unknown = if args.dry_run { "A dry run changes nothing." } else { UNKNOWN };
    let report = ask(args, asked).map_err(|e| e.report("promote", if_unknown))?;
    report.findings.iter().for_each(|line| println!("{line}"));
    match report.verdict {
        Verdict::Refused(why) => Err(failed(&format!("refused: {why}"))),
        Verdict::Serving => Ok("this site is the active one already".to_owned()),
        Verdict::Possible => Ok("this site can be promoted; nothing was changed".to_owned()),
        Verdict::UnderWay if args.dry_run => Ok("this site is about to serve".to_owned()),
        Verdict::UnderWay => wait_until_serving(args),
    }
}

/// Waits while the active site is silent, but not yet taken for lost. Only dry runs are sent, so the operator can
/// interrupt the wait without consequences.
fn wait_for_timeout_of_active_site(args: &PromoteArgs) -> Result<(), i32> {
    let begun = Instant::now();
    let mut next_notice = Duration::ZERO;
    loop {
        let report = ask(args, Promotion { dry_run: true, ..Promotion::default() })
            .map_err(|e| e.report("promote", "Nothing was changed."))?;
        let (Verdict::Refused(why), true) = (&report.verdict, report.is_temporary) else { return Ok(()) };
        let waited = begun.elapsed();
        if waited.as_secs() >= u64::from(args.timeout) {
            report.findings.iter().for_each(|line| println!("{line}"));
            return Err(failed(&format!("gave up after {} s: {why}\n{STILL_IN_DOUBT}", args.timeout)));
        }
        if waited >= next_notice {
            println!("waiting ({} of at most {} s): {why}", waited.as_secs(), args.timeout);
            next_notice = waited + WAIT_NOTICE;
        }
        sleep(POLL);
    }
}

/// Watches the member until its site serves. A pending request is always waited for, also past `--timeout`, so that the
/// command can say whether anything has changed.
fn wait_until_serving(args: &PromoteArgs) -> Result<String, i32> {
    let begun = Instant::now();
    loop {
        sleep(POLL);
        let report = ask(args, Promotion { planned: args.planned, force: false, dry_run: true })
            .map_err(|e| poll_failed(&e))?;
        let why = match report.verdict {
            Verdict::Serving => {
                return Ok(format!("this site serves after {:.1} s", begun.elapsed().as_secs_f64()));
            }
            // Members report no position while they write the new generation.
            Verdict::Refused(why) => why,
            Verdict::UnderWay | Verdict::Possible => {
                "its members are still electing or synchronising: see their logs".to_owned()
            }
        };
        let is_late = begun.elapsed().as_secs() >= u64::from(args.timeout);
        let remains = match report.site {
            Some(SiteState::Standby) if !args.planned => return Err(failed(LAPSED)),
            Some(SiteState::Standby) if begun.elapsed() >= SWITCH_GIVEN_UP => {
                return Err(failed(NOT_HANDED_OVER));
            }
            Some(SiteState::Active) if is_late => RECORDED,
            None if is_late => UNKNOWN,
            _ => continue,
        };
        return Err(failed(&format!("this site does not serve after {} s: {why}\n{remains}", args.timeout)));
    }
}

fn ask(args: &PromoteArgs, asked: Promotion) -> Result<PromotionReport, AskError> {
    let patience = Duration::from_secs(args.timeout.into()).clamp(MIN_PATIENCE, rescue::PATIENCE);
    let answer = args.socket.ask(&format!("promote {}", serde_json::json!(asked)), patience)?;
    serde_json::from_str(&answer)
        .map_err(|e| AskError::OutcomeUnknown(format!("the server's answer cannot be read: {e}")))
}

/// The member has accepted the request, so any failure to watch it leaves the outcome unknown.
fn poll_failed(error: &AskError) -> i32 {
    let code = error.report("promote", UNKNOWN);
    if !matches!(error, AskError::OutcomeUnknown(_)) {
        eprintln!("oxkeeper promote: {UNKNOWN}");
    }
    code
}

fn failed(why: &str) -> i32 {
    eprintln!("oxkeeper promote: {why}");
    1
}
