//! The table of HTTP admin commands: their names, their HTTP methods and the roles that they require.
//!
//! # Invariants
//!
//! * The table contains every command of ZooKeeper 3.9.5 with all of its aliases. It also contains
//!   `shed_connections` from ZooKeeper's master branch and Oxkeeper's own `usage`.
//! * A command that changes anything requires a higher role than `Read`.

use crate::auth::rules::{AdminRole as Role, WordRule};

use super::word::Word;

macro_rules! commands {
    ($($command:ident $names:expr, $post:literal $serving:literal $role:ident, $is:literal;)*) => {
        /// An HTTP admin command.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Command {
            $(#[doc = $is] $command,)*
        }

        impl Command {
            /// All commands, sorted by primary name.
            pub const ALL: &[Command] = &[$(Command::$command,)*];

            /// Returns the command's primary name, followed by its aliases.
            pub fn names(self) -> &'static [&'static str] {
                match self {
                    $(Command::$command => &$names,)*
                }
            }

            /// Returns whether the command must be sent with POST instead of GET.
            pub fn is_post(self) -> bool {
                match self {
                    $(Command::$command => $post,)*
                }
            }

            /// Returns whether the command is available only while the server is serving requests.
            pub fn needs_serving(self) -> bool {
                match self {
                    $(Command::$command => $serving,)*
                }
            }

            /// Returns the role that a user needs to run the command.
            pub fn role(self) -> Role {
                match self {
                    $(Command::$command => Role::$role,)*
                }
            }

            /// Returns a one-line description of the command.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Command::$command => $is,)*
                }
            }
        }
    };
}

// Columns: variant, names, uses POST, needs a serving server, required role, description.
commands! {
    Configuration ["configuration", "conf", "config"], false true Read, "Returns the server's configuration.";
    ConnectionStatReset ["connection_stat_reset", "crst"], false true Operate, "Resets the statistics of the connections on the plaintext port.";
    Connections ["connections", "cons"], false true Read, "Lists the client connections with their session details.";
    Dirs ["dirs"], false true Read, "Returns the sizes of the data directories.";
    Dump ["dump"], false true Read, "Lists the sessions by expiry time, and their ephemeral znodes.";
    Environment ["environment", "env", "envi"], false false Read, "Returns the environment of the process.";
    GetTraceMask ["get_trace_mask", "gtmk"], false false Read, "Returns the trace mask.";
    Hash ["hash"], false true Read, "Returns the recent tree digests.";
    InitialConfiguration ["initial_configuration", "icfg"], false true Read, "Returns zoo.cfg as it was at startup, with secrets redacted.";
    IsReadOnly ["is_read_only", "isro"], false true Read, "Returns whether the server is in read-only mode.";
    LastSnapshot ["last_snapshot", "lsnp"], false true Read, "Returns the zxid and the time of the latest snapshot.";
    Leader ["leader", "lead"], false true Read, "Returns the ID and the address of the leader.";
    Monitor ["monitor", "mntr"], false false Read, "Returns the metrics.";
    ObserverConnectionStatReset ["observer_connection_stat_reset", "orst"], false true Operate, "Has no effect. In ZooKeeper it resets the statistics of observer connections.";
    Observers ["observers", "obsr"], false true Read, "Lists the observers that are connected to this server.";
    RestoreSnapshot ["restore", "rest"], true true Restore, "Replaces the database with an uploaded snapshot.";
    Ruok ["ruok"], false true Read, "Checks that the server is serving requests.";
    ServerStats ["server_stats", "srvr"], false true Read, "Returns the server's statistics.";
    SetTraceMask ["set_trace_mask", "stmk"], false false Operate, "Sets the trace mask.";
    ShedConnections ["shed_connections", "shed"], true true Operate, "Closes a percentage of the client connections to rebalance the load.";
    Snapshot ["snapshot", "snap"], false true Restore, "Takes a snapshot and streams it to the client.";
    StatReset ["stat_reset", "srst"], false true Operate, "Resets the server's statistics.";
    Stats ["stats", "stat"], false true Read, "Returns the server's statistics and a brief list of connections.";
    SystemProperties ["system_properties", "sysp"], false false Read, "Returns the settings as Java properties, without secrets.";
    Usage ["usage"], false true Read, "Lists the largest subtrees and znodes.";
    VotingView ["voting_view"], false true Read, "Lists the voting members.";
    WatchSummary ["watch_summary", "wchs"], false true Read, "Returns the number of data watches.";
    Watches ["watches", "wchc"], false true Read, "Lists the data watches by session.";
    WatchesByPath ["watches_by_path", "wchp"], false true Read, "Lists the data watches by path.";
    ZabState ["zabstate"], false false Read, "Returns the current phase of the ZAB protocol.";
}

impl Command {
    /// Looks up a command by its primary name or an alias. The match is case-sensitive.
    pub fn parse(name: &str) -> Option<Command> {
        Command::ALL.iter().copied().find(|command| command.names().contains(&name))
    }

    /// Returns the command's primary name.
    pub fn name(self) -> &'static str {
        self.names().first().copied().unwrap_or_default()
    }

    /// Returns whether the command is subject to the rate and concurrency limits. This is the case if one of
    /// its names is also the name of an expensive four-letter word.
    pub(crate) fn is_expensive(self) -> bool {
        let of_word = |name: &&str| {
            Word::ALL.iter().any(|w| w.name() == *name && w.rule() == WordRule::ListedAndLimited)
        };
        self.names().iter().any(of_word)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_sorted() {
        let mut all: Vec<&str> = Command::ALL.iter().flat_map(|c| c.names()).copied().collect();
        let count = all.len();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), count);
        let names: Vec<&str> = Command::ALL.iter().map(|c| c.name()).collect();
        let mut sorted = names.clone();
        sorted.sort_unstable();
        assert_eq!(names, sorted);
        assert_eq!(Command::parse("wchc"), Some(Command::Watches));
        assert_eq!(Command::parse("Wchc"), None);
        assert_eq!(Command::ALL.len(), 30);
    }

    #[test]
    fn expensive_commands_match_expensive_words() {
        let expensive: Vec<&str> =
            Command::ALL.iter().filter(|c| c.is_expensive()).map(|c| c.name()).collect();
        assert_eq!(expensive, ["connections", "dump", "stats", "watches", "watches_by_path"]);
    }

    #[test]
    fn changes_need_more_than_reading() {
        for command in Command::ALL {
            let changes = command.name().contains("reset")
                || matches!(
                    command,
                    Command::SetTraceMask
                        | Command::ShedConnections
                        | Command::RestoreSnapshot
                        | Command::Snapshot
                );
            assert_eq!(command.role() > Role::Read, changes, "{}", command.name());
        }
    }
}
