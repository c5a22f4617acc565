//! The four-letter-word responses that list connections, sessions, ephemeral znodes or watches.
//!
//! These lists can be very long. Each element is written as soon as the source yields it, and the iteration
//! stops when the response reaches its size limit.

use std::fmt::Display;
use std::ops::ControlFlow;

use super::status::{ConnectionRow, ExpiryBuckets, ListItem, SessionsStatus, StatusSource};
use super::text::BoundedText;
use crate::types::java::{java_date, java_socket_address};
use crate::types::text::escape;

/// Writes the response to `cons`. With `brief` it omits the session details, which gives the client list of
/// `stat`.
pub(super) fn connections(source: &dyn StatusSource, brief: bool, text: &mut BoundedText) -> ControlFlow<()> {
    source.connections(&mut |row| connection(row, brief, text));
    text.append(format_args!("\n"))
}

fn connection(row: &ConnectionRow, brief: bool, text: &mut BoundedText) -> ControlFlow<()> {
    let mut line = format!(
        " {}[{:x}](queued={},recved={},sent={}",
        java_socket_address(row.peer),
        row.interest_ops,
        row.outstanding,
        row.received,
        row.sent,
    );
    if let (false, Some(session)) = (brief, &row.session) {
        line.push_str(&format!(
            ",sid={},lop={},est={},to={}",
            session.id, session.last_operation, session.established_ms, session.timeout_ms
        ));
        if session.last_cxid >= 0 {
            line.push_str(&format!(",lcxid=0x{:x}", session.last_cxid));
        }
        line.push_str(&format!(
            ",lzxid=0x{:x},lresp={},llat={},minlat={},avglat={},maxlat={}",
            session.last_zxid,
            session.last_response_ms,
            session.last_latency,
            session.min_latency,
            session.avg_latency,
            session.max_latency,
        ));
    }
    text.append(format_args!("{line})\n"))
}

/// Writes the response to `dump`.
pub(super) fn dump(source: &dyn StatusSource, text: &mut BoundedText) -> ControlFlow<()> {
    text.append(format_args!("SessionTracker dump:\n"))?;
    sessions(&source.sessions(), text)?;
    text.append(format_args!("ephemeral nodes dump:\n"))?;
    text.append(format_args!("Sessions with Ephemerals ({}):\n", source.ephemeral_owners()))?;
    source.ephemerals(&mut |item| match item {
        ListItem::Session(owner) => text.append(format_args!("{owner}:\n")),
        ListItem::Path(path) => text.append(format_args!("\t{}\n", escape(path))),
    });
    text.append(format_args!("Connections dump:\nConnections "))?;
    expiry_sets(&source.connection_expiry(), text, |(peer, session)| {
        format!("ip: {} sessionId: {session}", java_socket_address(*peer))
    })
}

/// Writes the session part of `dump`: first the local sessions, if they are enabled, and then the global
/// ones.
fn sessions(sessions: &SessionsStatus, text: &mut BoundedText) -> ControlFlow<()> {
    let (SessionsStatus::Tracker { local, .. } | SessionsStatus::Learner { local, .. }) = sessions;
    if let Some(local) = local {
        text.append(format_args!("Local Session "))?;
        expiry_sets(local, text, |session| session)?;
    }
    match sessions {
        SessionsStatus::Tracker { local, global } => {
            let prefix = if local.is_some() { "Global " } else { "" };
            text.append(format_args!("{prefix}Session "))?;
            expiry_sets(global, text, |session| session)
        }
        SessionsStatus::Learner { global, .. } => {
            text.append(format_args!("Global Sessions({}):\n", global.len()))?;
            let mut sorted = global.clone();
            sorted.sort_unstable_by_key(|(session, _)| *session);
            for (session, timeout) in sorted {
                text.append(format_args!("{session}\t{timeout}ms\n"))?;
            }
            ControlFlow::Continue(())
        }
    }
}

/// Writes expiry buckets in the format of ZooKeeper's `ExpiryQueue.dump`. The caller has already written the
/// start of the heading, such as `Session` or `Connections`.
fn expiry_sets<'a, T, D: Display + 'a>(
    sets: &'a ExpiryBuckets<T>,
    text: &mut BoundedText,
    show: impl Fn(&'a T) -> D,
) -> ControlFlow<()> {
    text.append(format_args!("Sets ({})/({}):\n", sets.buckets.len(), sets.len()))?;
    for (time, elements) in &sets.buckets {
        text.append(format_args!("{} expire at {}:\n", elements.len(), java_date(*time)))?;
        for element in elements {
            text.append(format_args!("\t{}\n", show(element)))?;
        }
    }
    ControlFlow::Continue(())
}

/// Writes the response to `wchc`.
pub(super) fn watches_by_session(source: &dyn StatusSource, text: &mut BoundedText) -> ControlFlow<()> {
    source.watches_by_session(&mut |item| match item {
        ListItem::Session(session) => text.append(format_args!("{session}\n")),
        ListItem::Path(path) => text.append(format_args!("\t{}\n", escape(path))),
    });
    text.append(format_args!("\n"))
}

/// Writes the response to `wchp`.
pub(super) fn watches_by_path(source: &dyn StatusSource, text: &mut BoundedText) -> ControlFlow<()> {
    source.watches_by_path(&mut |item| match item {
        ListItem::Path(path) => text.append(format_args!("{}\n", escape(path))),
        ListItem::Session(session) => text.append(format_args!("\t{session}\n")),
    });
    text.append(format_args!("\n"))
}
