//! The `multi` request, which applies several operations as one transaction.
//!
//! On the wire, a failed multi still has a result for each operation. This module returns an error instead,
//! so that a caller cannot mistake those results for success.

use super::error::ClientError;
use super::handle::{Client, CreateOptions};
use super::reply::{self, OpResult};
use super::watches::WatchEffect;
use crate::proto::{MultiOp, OpCode, Request};
use crate::types::Acl;
use bytes::Bytes;

/// One operation of a multi.
#[derive(Clone, PartialEq, Debug)]
pub enum MultiOperation {
    /// Creates a znode.
    Create {
        path: String,
        data: Option<Bytes>,
        acl: Vec<Acl>,
        /// The create mode and TTL.
        options: CreateOptions,
    },
    /// Deletes a znode if it has the given version. A version of -1 matches any version.
    Delete(String, i32),
    /// Sets the data of a znode if it has the given version. A version of -1 matches any version.
    Set(String, Option<Bytes>, i32),
    /// Checks that a znode has the given version, without changing it.
    Check(String, i32),
}

impl MultiOperation {
    /// Returns the path of the znode that the operation applies to.
    pub(crate) fn path(&self) -> &str {
        match self {
            MultiOperation::Create { path, .. }
            | MultiOperation::Delete(path, _)
            | MultiOperation::Set(path, _, _)
            | MultiOperation::Check(path, _) => path,
        }
    }
}

impl Client {
    /// Applies `ops` atomically: either all of them take effect, or none does. Returns one result for each
    /// operation.
    pub async fn multi(&self, ops: &[MultiOperation]) -> Result<Vec<OpResult>, ClientError> {
        let parts = ops.iter().map(|op| self.to_multi_op(op)).collect::<Result<Vec<_>, _>>()?;
        let body = self.request(OpCode::Multi, Request::Multi(parts), WatchEffect::None, "").await?;
        let mut results = match reply::multi(&body)? {
            Ok(results) => results,
            Err((index, code)) => {
                let path = ops.get(index).map(|op| op.path().to_owned()).unwrap_or_default();
                return Err(ClientError::Multi { index, code, path });
            }
        };
        for result in &mut results {
            if let OpResult::Created(path) | OpResult::Created2(path, _) = result {
                *path = self.client_path(path);
            }
        }
        Ok(results)
    }

    /// Validates an operation and converts it to its protocol form, with the chroot prepended to the path.
    fn to_multi_op<'a>(&self, op: &'a MultiOperation) -> Result<MultiOp<'a>, ClientError> {
        Ok(match op {
            MultiOperation::Create { path, data, acl, options: how } => {
                crate::types::path::validate_create(path, how.mode.is_sequential())
                    .map_err(|problem| ClientError::Path { path: path.clone(), problem })?;
                let kind = how.kind(false);
                let path = if path.ends_with('/') && path.len() > 1 {
                    // Only the path of a sequential create may end with a slash. `server_path` would reject
                    // it, so remove the slash and add it back afterwards.
                    format!("{}/", self.server_path(path.trim_end_matches('/'))?)
                } else {
                    self.server_path(path)?
                };
                let request = Request::Create {
                    kind,
                    path: path.into(),
                    data: data.as_deref(),
                    acl: acl.clone(),
                    flags: how.flags(),
                };
                MultiOp { op: kind.op(), request }
            }
            MultiOperation::Delete(path, version) => MultiOp {
                op: OpCode::Delete,
                request: Request::Delete { path: self.server_path(path)?.into(), version: *version },
            },
            MultiOperation::Set(path, data, version) => MultiOp {
                op: OpCode::SetData,
                request: Request::SetData {
                    path: self.server_path(path)?.into(),
                    data: data.as_deref(),
                    version: *version,
                },
            },
            MultiOperation::Check(path, version) => MultiOp {
                op: OpCode::Check,
                request: Request::Check { path: self.server_path(path)?.into(), version: *version },
            },
        })
    }
}
