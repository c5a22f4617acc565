//! Answers a request for this member's [`LoadReport`](crate::types::load::LoadReport).

use crate::error::Code;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::replica::conn::Conn;
use crate::replica::shared::Shared;
use crate::types::Stat;

#[cold]
pub(super) fn write(shared: &Shared, conn: &Conn, out: &mut Vec<u8>) -> Result<(), Code> {
    let json = shared.observer.load_report(conn, &shared.config.providers)?;
    let mut w = Writer::new(out);
    w.buffer(Some(json.as_deref().unwrap_or_default()));
    write_stat(&mut w, &Stat::default());
    Ok(())
}
