//! Replacements for the error codes that older clients do not know (`compatibleErrorCodes`).
//!
//! Java clients throw `NullPointerException` for an unknown code, and kazoo's connection thread dies. A replacement
//! must be known to ZooKeeper 3.4 and kazoo 2.8, and must not suggest something that is not true: recipes act on
//! `NoNode`, `NodeExists` and `BadVersion`, and YARN takes `NoAuth` to mean that it has been fenced.

use crate::error::Code;

/// The set of error codes that clients receive. The transaction log, the audit log and metrics keep the original code.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ErrorCodes {
    /// The codes of ZooKeeper 3.9.
    #[default]
    Current,
    /// Only codes that every client able to send the request knows.
    Compatible,
}

impl ErrorCodes {
    /// The code to send in place of `code`.
    pub fn translate(self, code: Code) -> Code {
        if self == ErrorCodes::Current {
            return code;
        }
        match code {
            // Retrying does not help here, and no client retries `BadArguments`. `OperationTimeout` would be retried,
            // and when the retries run out Curator reports a suspended connection, which gives up leadership.
            Code::QuotaExceeded | Code::EphemeralOnLocalSession => Code::BadArguments,
            // Overload passes. Curator, kazoo and Hadoop's elector retry this code on the same session.
            Code::ThrottledOp => Code::OperationTimeout,
            Code::SessionClosedRequireSaslAuth => Code::AuthFailed,
            Code::ReconfigDisabled => Code::Unimplemented,
            Code::UnknownSession => Code::SessionExpired,
            // `NoWatcher`, `NewConfigNoQuorum` and `ReconfigInProgress` are newer than 3.4 as well, but so are the
            // requests that they answer.
            other => other,
        }
    }

    /// The reason for refusing a watch beyond `limit.<name>.watches`. Unlike overload this does not pass by itself, so
    /// it must not be translated to a code that clients retry.
    pub fn too_many_watches(self) -> Code {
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
