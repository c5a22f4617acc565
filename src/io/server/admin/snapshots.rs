//! The `snapshot` and `restore` admin commands, which export the database as a single file and import such a
//! file.
//!
//! Each of the two commands has its own rate limiter, which allows one call per interval. As in ZooKeeper,
//! both commands require that snapshots record their last zxid (`serializeLastProcessedZxid.enabled`).

use std::fs::File;
use std::time::Duration;

use crate::admin::answers::finish;
use crate::admin::json::{self, JsonObject};
use crate::config::Settings;
use crate::metrics::Metrics;
use crate::net::http::{HeaderName, HttpRequest, Reply, ReplyBody, StatusCode};
use crate::os::clock;
use crate::server::runtime::state::ServerState;
use crate::types::{Frequency, IntervalLimiter};

const LAST_ZXID: HeaderName = HeaderName::from_static("last_zxid");
const SNAPSHOT_SIZE: HeaderName = HeaderName::from_static("snapshot_size");

/// The handler of the `snapshot` and `restore` commands. A command's rate limiter is `None` if the command is
/// disabled.
pub(crate) struct SnapshotCommands {
    snapshot: Option<IntervalLimiter>,
    restore: Option<IntervalLimiter>,
    /// How often each command may run.
    frequency: Frequency,
    /// The value of `serializeLastProcessedZxid.enabled`.
    serializes_last_zxid: bool,
}

/// The HTTP reply to a command, and the detail text for its audit record.
type AuditedReply = (Reply, String);

fn answer(name: &str, status: StatusCode, data: JsonObject, error: Option<&str>) -> AuditedReply {
    let fields = finish(name, data, error);
    (Reply::json(status, json::print(&fields)), error.unwrap_or_default().to_owned())
}

impl SnapshotCommands {
    /// Creates the handler from `admin.snapshot.*`, `admin.restore.*` and `admin.rateLimiterIntervalInMS`.
    pub(crate) fn new(settings: &Settings) -> SnapshotCommands {
        let admin = &settings.admin;
        let interval = Duration::from_millis(u64::from(admin.rate_limiter_interval_ms));
        let limiter = |enabled: bool| enabled.then(IntervalLimiter::default);
        SnapshotCommands {
            snapshot: limiter(admin.snapshot_enabled),
            restore: limiter(admin.restore_enabled),
            // As in ZooKeeper, strictly more than the interval must pass between two calls.
            frequency: Frequency::OnceEvery(interval + Duration::from_nanos(1)),
            serializes_last_zxid: settings.storage.serialize_last_processed_zxid,
        }
    }

    /// Checks the preconditions of a command in the same order as ZooKeeper, and returns the error reply for
    /// the first one that fails. If all of them hold, the call counts against the rate limit.
    fn check_preconditions(&self, name: &str, limiter: &Option<IntervalLimiter>) -> Option<AuditedReply> {
        let refuse = |status, why: &str| Some(answer(name, status, JsonObject::new(), Some(why)));
        let Some(limiter) = limiter else {
            return refuse(
                StatusCode::SERVICE_UNAVAILABLE,
                &format!("config: admin.{name}.enabled is false"),
            );
        };
        if !self.serializes_last_zxid {
            let why = "config: serializeLastProcessedZxid.enabled is false, so snapshots do not record their \
                 last transaction";
            return refuse(StatusCode::INTERNAL_SERVER_ERROR, why);
        }
        if !limiter.allow(self.frequency, clock::mono()) {
            let why = "too many requests; admin.rateLimiterIntervalInMS sets the minimum interval";
            return refuse(StatusCode::TOO_MANY_REQUESTS, why);
        }
        None
    }

    /// Takes a snapshot, and sends it in the response body unless the request has `streaming=false`.
    pub(crate) fn take(&self, asked: &HttpRequest, state: &ServerState, metrics: &Metrics) -> AuditedReply {
        let name = "snapshot";
        if let Some(refusal) = self.check_preconditions(name, &self.snapshot) {
            if refusal.0.status == StatusCode::TOO_MANY_REQUESTS {
                metrics.snapshot_rate_limited_count.inc();
            }
            return refusal;
        }
        let streaming = asked.parameter("streaming").is_none_or(|text| text.eq_ignore_ascii_case("true"));
        let taken = match state.snapshots() {
            Some(service) => service.take().map_err(|why| why.to_string()).and_then(|written| {
                let opened = File::open(&written.path).and_then(|file| Ok((file.metadata()?.len(), file)));
                // Count only a failure to open the file. The snapshot thread counts its own failures.
                let opened = opened.inspect_err(|_| metrics.snapshot_error_count.inc());
                opened.map(|(size, file)| (written.zxid, size, file)).map_err(|e| format!("disk: {e}"))
            }),
            None => Err("the server is not serving yet".to_owned()),
        };
        let (zxid, size, file) = match taken {
            Ok(taken) => taken,
            Err(why) => {
                return answer(name, StatusCode::INTERNAL_SERVER_ERROR, JsonObject::new(), Some(&why));
            }
        };
        let (reply, _) = match streaming {
            true => {
                let body = ReplyBody::Stream { length: Some(size), from: Box::new(file) };
                (Reply::new(StatusCode::OK, "application/octet-stream", body), String::new())
            }
            false => answer(name, StatusCode::OK, JsonObject::new(), None),
        };
        let reply = reply.with(LAST_ZXID, &format!("0x{:x}", zxid.0)).with(SNAPSHOT_SIZE, &size.to_string());
        (reply, format!("last zxid {zxid}, {size} bytes"))
    }

    /// Replaces the entire database with the snapshot in the request body.
    pub(crate) fn restore(
        &self,
        mut asked: HttpRequest,
        state: &ServerState,
        metrics: &Metrics,
    ) -> AuditedReply {
        let name = "restore";
        let Some(service) = state.snapshots() else {
            let why = "the server is not serving yet";
            return answer(name, StatusCode::INTERNAL_SERVER_ERROR, JsonObject::new(), Some(why));
        };
        // An ensemble member never accepts a restore. Check that first, so that the attempt does not use up
        // the rate limit.
        if self.restore.is_some()
            && let Err(why) = service.check_restore_supported()
        {
            return answer(name, StatusCode::CONFLICT, JsonObject::new(), Some(&why.to_string()));
        }
        if let Some(refusal) = self.check_preconditions(name, &self.restore) {
            if refusal.0.status == StatusCode::TOO_MANY_REQUESTS {
                metrics.restore_rate_limited_count.inc();
            }
            return refusal;
        }
        let begun = clock::mono();
        match service.restore(&mut asked.body) {
            Ok(zxid) => {
                let millis = clock::mono().since(begun).as_millis();
                metrics.restore_time.record(i64::try_from(millis).unwrap_or(i64::MAX));
                let (reply, _) =
                    answer(name, StatusCode::OK, JsonObject::new().with("last_zxid", zxid.0), None);
                (reply, format!("last zxid {zxid}"))
            }
            Err(why) => {
                metrics.restore_error_count.inc();
                answer(name, StatusCode::INTERNAL_SERVER_ERROR, JsonObject::new(), Some(&why.to_string()))
            }
        }
    }
}
