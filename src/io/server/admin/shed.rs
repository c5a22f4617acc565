//! The `shed_connections` command, which closes a percentage of the client connections so that those clients
//! move to other servers.
//!
//! The sessions stay alive, and their clients reconnect. The number of connections is rounded down, so the
//! command never closes more than the requested percentage.

use std::io::Read as _;

use crate::admin::answers::finish;
use crate::admin::json::{self, JsonObject};
use crate::net::KillReason;
use crate::net::http::{HttpRequest, Reply, StatusCode};
use crate::os::entropy;
use crate::server::runtime::listeners::ClientListeners;

/// Closes the percentage of connections that the request body specifies. Returns the HTTP reply and the
/// detail text for the audit record.
pub(crate) fn shed(mut asked: HttpRequest, listeners: &ClientListeners) -> (Reply, String) {
    let mut body = String::new();
    let read = asked.body.read_to_string(&mut body);
    let percentage = read.ok().and_then(|_| percentage(&body));
    let Some(percentage) = percentage else {
        let why = "the body must be {\"percentage\": 0 to 100}";
        let fields = finish("shed_connections", JsonObject::new(), Some(why));
        return (Reply::json(StatusCode::BAD_REQUEST, json::print(&fields)), why.to_owned());
    };
    let mut closed = 0_usize;
    for registry in listeners.registries() {
        let all = registry.all();
        let count = all.len() * percentage / 100;
        // Start at a random position, so that the connections at the start of the list are not always the
        // ones that are closed.
        let first = if all.is_empty() { 0 } else { (entropy::fraction() * all.len() as f64) as usize };
        for entry in all.iter().cycle().skip(first).take(count) {
            entry.waker().kill(KillReason::Shed);
            closed += 1;
        }
    }
    let data = JsonObject::new().with("connections_shed", closed).with("percentage_requested", percentage);
    let fields = finish("shed_connections", data, None);
    (Reply::json(StatusCode::OK, json::print(&fields)), format!("{closed} connections, {percentage} percent"))
}

fn percentage(body: &str) -> Option<usize> {
    let body: serde_json::Value = serde_json::from_str(body).ok()?;
    let number = body.get("percentage")?.as_u64().filter(|n| *n <= 100)?;
    usize::try_from(number).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentages_are_whole_numbers_up_to_a_hundred() {
        assert_eq!(percentage("{\"percentage\": 25}"), Some(25));
        assert_eq!(percentage("{\"percentage\": 0, \"x\": 1}"), Some(0));
        for body in
            ["", "25", "{}", "{\"percentage\": 101}", "{\"percentage\": -1}", "{\"percentage\": \"5\"}"]
        {
            assert_eq!(percentage(body), None, "{body}");
        }
    }
}
