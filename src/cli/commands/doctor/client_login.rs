//! The part of `oxkeeper doctor client` that presents a ticket to a running server.
//!
//! Only the server knows which keys it has loaded, so this finds an outdated keytab from any host.

use std::time::Duration;

use super::codes::Doc;
use super::report::{DoctorReport, Finding};
use crate::client::login_probe::{LoginVerdict, ProbeError, present_ticket};
use crate::client::{ClientConfig, HostPort};
use crate::ensemble::connection::ConnectionConfig;
use crate::kerberos::tickets::ServiceTicket;

/// Time limit for the session and the login at one server.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Whose ticket-granting ticket the command uses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TicketOwner {
    User,
    /// A principal in the server's keytab, which the site need not admit as a client.
    Server,
}

pub(super) struct LoginCheck {
    pub connection: ConnectionConfig,
    pub owner: TicketOwner,
}

impl LoginCheck {
    /// Adds the answer of `server` to `report`. Returns whether there was one.
    pub(super) fn run(&self, server: &HostPort, ticket: ServiceTicket, report: &mut DoctorReport) -> bool {
        let client = ticket.ticket.principal.clone();
        let version = ticket.key_version.map(|kvno| format!(" (kvno {kvno})")).unwrap_or_default();
        let service = format!("{}{version}", ticket.service);
        let label = format!("login at {server}");
        let verdict = match self.ask(server, ticket) {
            Ok(verdict) => verdict,
            Err(why) => {
                report.add_skipped(label, format!("not checked: {why}"));
                return false;
            }
        };
        let ticket = format!("a new ticket of {client} for {service}");
        let refusal = |what: String| Finding::error(Doc::TicketRefused, format!("{server} {what}"));
        match (verdict, self.owner) {
            (LoginVerdict::Accepted, _) => report.add_fact(label, format!("accepted {ticket}")),
            (LoginVerdict::TicketRefused, _) => report.add_finding(refusal(format!("refuses {ticket}"))),
            (LoginVerdict::Disconnected, _) => {
                report.add_finding(refusal(format!("closes the connection when it gets {ticket}")));
            }
            (LoginVerdict::TicketIgnored, _) => report.add_finding(refusal(format!(
                "ignores {ticket}: it has no Kerberos configuration, or has refused the ticket and \
                 allowSaslFailedClients is set"
            ))),
            (LoginVerdict::ClientRefused, TicketOwner::User) => {
                let what = format!("{server} decrypts the ticket for {service}, but refuses {client}");
                let remedy =
                    "search that server's log for reason=, which names the deny list, realm or mapping rule";
                report.add_finding(Finding::error(Doc::ServerRefused, what).with_remedy(remedy));
            }
            (LoginVerdict::ClientRefused, TicketOwner::Server) => {
                let why = format!(
                    "the server decrypts the ticket, but refuses {client}; run kinit as a client first"
                );
                report.add_skipped(label, why);
            }
        }
        true
    }

    fn ask(&self, server: &HostPort, ticket: ServiceTicket) -> Result<LoginVerdict, ProbeError> {
        let mut config = ClientConfig::new(&server.to_string())?.timeout(TIMEOUT);
        config.connector = self.connection.connector(self.connection.transport(&config.servers.servers))?;
        match present_ticket(&config, server, ticket.clone())? {
            // A single closed connection may be due to a restart or a burst of logins.
            LoginVerdict::Disconnected => present_ticket(&config, server, ticket),
            verdict => Ok(verdict),
        }
    }
}
