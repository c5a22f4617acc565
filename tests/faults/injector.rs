//! Begins and ends the faults of a scenario on schedule.

use std::collections::BTreeMap;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use jiff::Timestamp;
use rustix::process::Signal;

use crate::Result;
use crate::clients::Clients;
use crate::ensemble::Ensemble;
use crate::fault::{Fault, LASTING, LEAD_IN, Members, Millis, Step};
use crate::firewall::Table;
use crate::outcome::now;
use crate::support::ensemble::member::Member;
use crate::support::process::Process;

/// A run is invalid if a fault begins or ends later than this, because it would be a different scenario.
const MAX_LATENESS: Millis = 500;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Transition {
    Begin,
    End,
}

/// Runs all steps, and returns the wall-clock time to which their periods were relative.
pub fn play(steps: &[Step], ensemble: &mut Ensemble, clients: &mut Clients) -> Result<Millis> {
    let steps = [steps, &[Fault::ClientsDie.at(-500)]].concat();
    let mut tables = BTreeMap::new();
    let mut schedule = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        if let Fault::Lose(packets) = step.fault {
            tables.insert(index, Table::new(index, packets, ensemble)?);
        }
        schedule.push((step.period.start, Transition::Begin, index));
        if !step.period.is_empty() {
            schedule.push((step.period.end, Transition::End, index));
        }
    }
    schedule.sort_unstable();
    let mut injector = Injector { ensemble, clients, tables, tracers: BTreeMap::new() };
    let origin = now() + LEAD_IN;
    for (time, transition, index) in schedule {
        sleep_until(origin + time);
        let fault = steps[index].fault;
        match transition {
            Transition::Begin => injector.begin(index, fault)?,
            Transition::End => injector.end(index, fault)?,
        }
        let lateness = now() - origin - time;
        println!("{:.3} at {time}{lateness:+} ms: {transition:?} {fault:?}", Timestamp::now());
        if time > -LEAD_IN && lateness > MAX_LATENESS {
            return Err(format!("a step was {lateness} ms late; lower OXKEEPER_FAULTS_JOBS").into());
        }
    }
    // Even a short fault can have consequences when a timeout expires much later.
    sleep_until(origin + LASTING);
    Ok(origin)
}

fn sleep_until(time: Millis) {
    sleep(Duration::from_millis(u64::try_from(time - now()).unwrap_or(0)));
}

struct Injector<'a> {
    ensemble: &'a mut Ensemble,
    clients: &'a mut Clients,
    /// The firewall rules, by index of the step.
    tables: BTreeMap<usize, Table>,
    /// The `strace` processes that delay syncs, by server id.
    tracers: BTreeMap<u64, Process>,
}

impl Injector<'_> {
    fn begin(&mut self, step: usize, fault: Fault) -> Result<()> {
        match fault {
            Fault::Lose(_) => self.tables[&step].install()?,
            Fault::Crash(members) => self.kill(members),
            Fault::PowerLoss(members) => {
                self.ensemble.unplug(members)?;
                self.kill(members);
            }
            Fault::Restart(members) => self.ensemble.restart(members)?,
            Fault::Reconfigure(change) => {
                self.clients.reconfigure(&self.ensemble.server_line_after(change))?
            }
            Fault::ClientsDie => self.clients.kill_victims()?,
            Fault::Pause(members) => self.signal(members, Signal::STOP),
            Fault::SlowSyncs(members, delay) => {
                for member in self.ensemble.select(members) {
                    if let Some(pid) = member.pid() {
                        self.tracers.insert(member.id, delay_syncs(member, pid, delay)?);
                    }
                }
            }
            Fault::DnsErrors => self.ensemble.name_server().set_failing(true),
        }
        Ok(())
    }

    fn end(&mut self, step: usize, fault: Fault) -> Result<()> {
        match fault {
            Fault::Lose(_) => self.tables[&step].remove()?,
            Fault::Crash(_)
            | Fault::PowerLoss(_)
            | Fault::Restart(_)
            | Fault::Reconfigure(_)
            | Fault::ClientsDie => {}
            Fault::Pause(members) => self.signal(members, Signal::CONT),
            Fault::SlowSyncs(..) => {
                for mut tracer in std::mem::take(&mut self.tracers).into_values() {
                    if tracer.ended().is_some() {
                        return Err(format!("strace or its server exited early: {}", tracer.log()).into());
                    }
                    tracer.kill();
                }
            }
            Fault::DnsErrors => self.ensemble.name_server().set_failing(false),
        }
        Ok(())
    }

    fn signal(&mut self, members: Members, signal: Signal) {
        self.ensemble.select_mut(members).for_each(|member| member.signal(signal));
    }

    fn kill(&mut self, members: Members) {
        for member in self.ensemble.select_mut(members) {
            member.signal(Signal::KILL);
            // A tracer would keep the process and its sockets alive until the delayed sync returns.
            if let Some(mut tracer) = self.tracers.remove(&member.id) {
                tracer.kill();
            }
            member.kill();
        }
    }
}

fn delay_syncs(member: &Member, pid: u32, delay: Millis) -> Result<Process> {
    let mut command = Command::new("strace");
    command.args(["-f", "-qq", "-tt", "-y", "-e", "signal=none", "-e", "trace=fsync,fdatasync"]);
    command.args(["-e", &format!("inject=fsync,fdatasync:delay_enter={}", delay * 1000)]);
    command.args(["-p", &pid.to_string()]);
    Ok(Process::start(command, &member.home().join("syncs"))?)
}
