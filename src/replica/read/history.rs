//! Passes a request of `oxkeeper history` to the server, which has access to the files.

use crate::error::Code;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::replica::conn::Conn;
use crate::replica::shared::Shared;
use crate::types::Stat;

#[cold]
pub(super) fn write(shared: &Shared, conn: &Conn, path: &str, out: &mut Vec<u8>) -> Result<(), Code> {
    let json = shared.observer.history(conn, path)?;
    let mut w = Writer::new(out);
    w.buffer(Some(json.as_slice()));
    write_stat(&mut w, &Stat::default());
    Ok(())
}
