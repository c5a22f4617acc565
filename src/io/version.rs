//! The version strings that clients, scripts and dashboards read.
//!
//! ZooKeeper's version line is `<release>-<revision>, built on <date>`, and tools parse the digits before the
//! first `-`. Oxkeeper's version line therefore begins with the ZooKeeper release that it is compatible with.
//! `packaging/stamp.rs` supplies the commit and the date, which are real only in a release build.

/// The release of Apache ZooKeeper that this server is compatible with.
#[cfg(test)]
pub(crate) const COMPATIBLE_VERSION: &str = "3.9.6";

macro_rules! release_and_revision {
    () => {
        concat!("3.9.6-oxkeeper-", env!("CARGO_PKG_VERSION"), "-", env!("OXKEEPER_COMMIT"))
    };
}

/// The version that `srvr`, `stat`, `envi`, `mntr` and the admin server print.
pub const FULL_VERSION: &str = concat!(release_and_revision!(), ", built on ", env!("OXKEEPER_BUILD_DATE"));

/// What `oxkeeper --version` prints after the program's name. `zkServer.sh version` prints the last line.
pub const LONG_VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    "\nApache ZooKeeper, version ",
    release_and_revision!(),
    " ",
    env!("OXKEEPER_BUILD_DATE"),
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_reads_like_zookeepers() {
        let line = LONG_VERSION.lines().nth(1);
        let of_srvr = FULL_VERSION.replace(", built on ", " ");
        assert_eq!(line, Some(format!("Apache ZooKeeper, version {of_srvr}").as_str()));
        let (release, rest) = FULL_VERSION.split_once('-').expect("a dash");
        assert_eq!(release, COMPATIBLE_VERSION);
        let (build, date) = rest.split_once(", built on ").expect("a date");
        assert!(build.starts_with("oxkeeper-") && build.ends_with(env!("OXKEEPER_COMMIT")));
        assert_eq!(date.len(), "2026-11-20 00:00 UTC".len());
        assert!(date.ends_with(" UTC"));
    }
}
