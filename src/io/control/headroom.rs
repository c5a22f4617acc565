//! The load that a member carries and the load that it could take over, as `hlth` reports them to `status`.

use std::fmt;

/// Precedes a [`Headroom`] in a line after the list of problems.
const LABEL: &str = "Headroom: ";

/// A resource that clients take with them when they move to another member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Load {
    pub used: u64,
    pub spare: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Headroom {
    /// Whether the tree has reached this member's capacity for znodes.
    pub is_memory_full: bool,
    /// Whether this member would refuse writes that add data as a leader, for lack of disk space.
    pub is_disk_full: bool,
    /// The memory of watches, in bytes.
    pub watch_bytes: Load,
    pub connections: Load,
}

impl Headroom {
    /// Finds the line in a response to `hlth`. Fields that a later release adds are ignored.
    pub fn parse(report: &str) -> Option<Headroom> {
        let line = report.lines().find_map(|line| line.strip_prefix(LABEL))?;
        let field = |name: &str| {
            line.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix('=')?.parse::<u64>().ok())
        };
        let load = |name: &str| Some(Load { used: field(name)?, spare: field(&format!("spare_{name}"))? });
        Some(Headroom {
            is_memory_full: field("memory_full")? > 0,
            is_disk_full: field("disk_full")? > 0,
            watch_bytes: load("watch_bytes")?,
            connections: load("connections")?,
        })
    }
}

impl fmt::Display for Headroom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{LABEL}memory_full={} disk_full={}",
            u8::from(self.is_memory_full),
            u8::from(self.is_disk_full)
        )?;
        for (name, load) in [("watch_bytes", self.watch_bytes), ("connections", self.connections)] {
            write!(f, " {name}={} spare_{name}={}", load.used, load.spare)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_back_beside_unknown_fields() {
        let headroom = Headroom {
            is_memory_full: true,
            is_disk_full: false,
            watch_bytes: Load { used: 1, spare: u64::MAX },
            connections: Load { used: 3, spare: 4 },
        };
        assert_eq!(Headroom::parse(&format!("Problems:\n{headroom} later=x\n")), Some(headroom));
        assert_eq!(Headroom::parse("Problems:\n"), None);
    }
}
