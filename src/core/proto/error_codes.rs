//! Replacements for error codes that older clients do not know (`compatibleErrorCodes`).
//!
//! On an unknown code, Java clients throw a `NullPointerException` and kazoo's connection thread dies. A
//! replacement must be known to ZooKeeper 3.4 and kazoo 2.8. It also must not mislead the client: recipes act
//! on `NoNode`, `NodeExists` and `BadVersion`, and YARN interprets `NoAuth` to mean that it has been fenced.

use crate::error::Code;

/// The set of error codes that clients receive. The transaction log, the audit log and metrics keep the
/// original code.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ErrorCodes {
    /// The codes of ZooKeeper 3.9.
    #[default]
    Current,
    /// Only codes that are known to every client that can send the request.
    Compatible,
}

impl ErrorCodes {
    /// Returns the code to send in place of `code`.
    pub(crate) fn translate(self, code: Code) -> Code {
        if self == ErrorCodes::Current {
            return code;
        }
        match code {
            // Retrying does not help with these errors, and no client retries `BadArguments`.
            // `OperationTimeout` would be a bad choice: Curator retries it and then reports a suspended
            // connection, which makes its leader recipes give up leadership.
            Code::QuotaExceeded | Code::EphemeralOnLocalSession => Code::BadArguments,
            // Overload is temporary. Curator, kazoo and Hadoop's elector retry `OperationTimeout` on the same
            // session.
            Code::ThrottledOp => Code::OperationTimeout,
            Code::SessionClosedRequireSaslAuth => Code::AuthFailed,
            Code::ReconfigDisabled => Code::Unimplemented,
            Code::UnknownSession => Code::SessionExpired,
            // `NoWatcher`, `NewConfigNoQuorum` and `ReconfigInProgress` are also newer than 3.4, but they
            // only occur in replies to requests that a 3.4 client cannot send.
            other => other,
        }
    }

    /// Returns the code for refusing a watch that would exceed `limit.<name>.watches`.
    ///
    /// Unlike overload, this condition does not clear by itself, so the code must not be translated to one
    /// that clients retry.
    pub(crate) fn too_many_watches(self) -> Code {
        match self {
            ErrorCodes::Current => Code::ThrottledOp,
            ErrorCodes::Compatible => Code::QuotaExceeded,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_compatible_code_is_known_to_the_oldest_clients() {
        let known = |number| matches!(number, -8..=0 | -103..=-100 | -108 | -115..=-110 | -119..=-118);
        let of_newer_requests = [Code::NoWatcher, Code::NewConfigNoQuorum, Code::ReconfigInProgress];
        for code in (-200..=0).filter_map(Code::from_number) {
            let sent = ErrorCodes::Compatible.translate(code);
            assert!(known(sent.number()) || of_newer_requests.contains(&code), "{code:?}");
            assert!(sent == code || !known(code.number()), "{code:?} needs no replacement");
            assert_eq!(ErrorCodes::Current.translate(code), code);
        }
    }
}
