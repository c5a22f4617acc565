//! The thread pool that processes SASL tokens.
//!
//! Authentication reads files and uses far more CPU time than a normal request, so tickets and passwords are
//! never verified on a thread that serves connections. The pool has two queues, called lanes. Tokens from
//! addresses with many failed authentications go to the slow lane, and all others to the normal lane.
//!
//! # Invariants
//!
//! * Both queues are bounded. When one is full, further jobs are rejected immediately instead of accumulating
//!   in memory.
//! * The slow lane has one dedicated thread, which sleeps after each job for as long as the job took. It
//!   therefore never delays the normal lane, and uses at most half a CPU.
//! * The threads run at a lower priority than the rest of the server, so clients that are already
//!   authenticated come first when CPU time is scarce.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Instant;

use parking_lot::{Condvar, Mutex};

use crate::limits::GSS_SLOW_QUEUE;

/// Maximum number of threads that process authentications. Machines with fewer CPUs use one thread per CPU.
const GSS_THREADS: usize = 4;

/// Maximum number of SASL tokens waiting for an authentication thread. Further ones are refused with
/// `SASL_BUSY`. This bounds the memory that a burst of authentications can take.
const GSS_QUEUE: usize = 1024;

/// The nice value of the authentication threads. An authentication takes far more CPU time than a normal
/// request, so normal requests get priority.
const LOGIN_NICENESS: i32 = 5;

/// The nice value of the thread that serves the slow queue. It is high enough that the thread mostly uses CPU
/// time that would otherwise be idle.
const SLOW_LOGIN_NICENESS: i32 = 15;

/// One step of an authentication.
pub(crate) type Job = Box<dyn FnOnce() + Send>;

/// The queue that a job is submitted to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// The default queue.
    Normal,
    /// The queue for addresses that repeatedly fail authentication.
    Slow,
}

/// The error returned when a queue is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many authentications are already queued")]
pub(crate) struct AuthQueueFull;

/// The queue of one lane.
///
/// Threads that share a channel's receiver behind a mutex would wake each other for every job, when they pass on
/// the mutex. With a condition variable, a job wakes one thread.
struct JobQueue {
    state: Mutex<JobQueueState>,
    changed: Condvar,
    capacity: usize,
}

#[derive(Default)]
struct JobQueueState {
    jobs: VecDeque<Job>,
    is_closed: bool,
}

impl JobQueue {
    fn new(capacity: usize) -> Arc<JobQueue> {
        Arc::new(JobQueue { state: Mutex::default(), changed: Condvar::new(), capacity })
    }

    /// Waits for the next job. Returns `None` once the queue is closed and empty.
    fn take(&self) -> Option<Job> {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| state.jobs.is_empty() && !state.is_closed);
        state.jobs.pop_front()
    }
}

/// The authentication threads and their queues. Dropping the pool waits until all queued jobs have run and
/// the threads have exited.
pub(crate) struct AuthThreadPool {
    normal: Arc<JobQueue>,
    slow: Arc<JobQueue>,
    threads: Vec<JoinHandle<()>>,
}

impl AuthThreadPool {
    /// Starts one thread per CPU, up to [`GSS_THREADS`], for the normal lane, and one thread for the slow
    /// lane.
    ///
    /// # Errors
    ///
    /// Fails if a thread cannot be spawned.
    pub(crate) fn start() -> io::Result<AuthThreadPool> {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        AuthThreadPool::with_sizes(processors.min(GSS_THREADS), GSS_QUEUE, GSS_SLOW_QUEUE)
    }

    fn with_sizes(threads: usize, queue: usize, slow_queue: usize) -> io::Result<AuthThreadPool> {
        let mut pool = AuthThreadPool {
            normal: JobQueue::new(queue),
            slow: JobQueue::new(slow_queue),
            threads: Vec::new(),
        };
        let named = |name: String| thread::Builder::new().name(name);
        for i in 0..threads.max(1) {
            let jobs = Arc::clone(&pool.normal);
            pool.threads.push(named(format!("login-{i}")).spawn(move || work(&jobs))?);
        }
        let jobs = Arc::clone(&pool.slow);
        pool.threads.push(named("login-slow".to_owned()).spawn(move || work_slowly(&jobs))?);
        Ok(pool)
    }

    /// Queues `job` in the given lane, without blocking.
    ///
    /// # Errors
    ///
    /// Fails if the queue is full. The job is then dropped.
    pub(crate) fn submit(&self, lane: Lane, job: Job) -> Result<(), AuthQueueFull> {
        let queue = match lane {
            Lane::Normal => &self.normal,
            Lane::Slow => &self.slow,
        };
        let mut state = queue.state.lock();
        if state.jobs.len() >= queue.capacity {
            return Err(AuthQueueFull);
        }
        state.jobs.push_back(job);
        drop(state);
        queue.changed.notify_one();
        Ok(())
    }
}

impl Drop for AuthThreadPool {
    fn drop(&mut self) {
        for queue in [&self.normal, &self.slow] {
            queue.state.lock().is_closed = true;
            queue.changed.notify_all();
        }
        for thread in self.threads.drain(..) {
            // If the thread panicked, the panic has already been reported.
            let _ = thread.join();
        }
    }
}

/// Raises the nice value of the calling thread to at least `niceness`. On Linux, each thread has its own nice
/// value. A failure is ignored.
fn lower_priority(niceness: i32) {
    let own = rustix::process::getpriority_process(None).unwrap_or(0);
    let _ = rustix::process::setpriority_process(None, niceness.max(own));
}

fn work(jobs: &JobQueue) {
    lower_priority(LOGIN_NICENESS);
    while let Some(job) = jobs.take() {
        job();
    }
}

/// Runs the jobs of the slow lane. After each job, sleeps for as long as the job took.
fn work_slowly(jobs: &JobQueue) {
    lower_priority(SLOW_LOGIN_NICENESS);
    while let Some(job) = jobs.take() {
        let begun = Instant::now();
        job();
        thread::sleep(begun.elapsed());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::sync::mpsc::channel;

    type Counted = (AuthThreadPool, Arc<AtomicU32>);

    fn pool() -> Counted {
        (AuthThreadPool::with_sizes(1, 2, 3).unwrap(), Arc::new(AtomicU32::new(0)))
    }

    fn count(ran: &Arc<AtomicU32>) -> Job {
        let ran = Arc::clone(ran);
        Box::new(move || {
            ran.fetch_add(1, Ordering::Relaxed);
        })
    }

    /// Blocks the thread of a lane until the returned sender is dropped.
    fn occupy(pool: &AuthThreadPool, lane: Lane) -> std::sync::mpsc::Sender<()> {
        let (begun, has_begun) = channel();
        let (go, may_go) = channel::<()>();
        let blocker: Job = Box::new(move || {
            begun.send(()).unwrap();
            let _ = may_go.recv();
        });
        pool.submit(lane, blocker).unwrap();
        has_begun.recv().unwrap();
        go
    }

    #[test]
    fn authentication_threads_have_a_lower_priority() {
        let (pool, _) = pool();
        let (sender, receiver) = channel();
        for (lane, niceness) in [(Lane::Normal, LOGIN_NICENESS), (Lane::Slow, SLOW_LOGIN_NICENESS)] {
            let sender = sender.clone();
            let job = move || sender.send(rustix::process::getpriority_process(None).unwrap()).unwrap();
            pool.submit(lane, Box::new(job)).unwrap();
            let own = rustix::process::getpriority_process(None).unwrap();
            assert_eq!(receiver.recv().unwrap(), niceness.max(own), "{lane:?}");
        }
    }

    #[test]
    fn jobs_run_until_the_queue_is_full() {
        let (pool, ran) = pool();
        let held = occupy(&pool, Lane::Normal);
        let submit = || pool.submit(Lane::Normal, count(&ran));
        assert_eq!([submit(), submit(), submit()], [Ok(()), Ok(()), Err(AuthQueueFull)]);
        drop(held);
        drop(pool);
        assert_eq!(ran.load(Ordering::Relaxed), 2, "queued jobs must run before the pool stops");
    }

    #[test]
    fn a_full_slow_lane_does_not_delay_the_normal_lane() {
        let (pool, ran) = pool();
        let held = occupy(&pool, Lane::Slow);
        let submit = || pool.submit(Lane::Slow, count(&ran));
        assert_eq!([submit(), submit(), submit(), submit()], [Ok(()), Ok(()), Ok(()), Err(AuthQueueFull)]);
        let (done, is_done) = channel();
        let usual: Job = Box::new(move || done.send(()).unwrap());
        pool.submit(Lane::Normal, usual).unwrap();
        is_done.recv().unwrap();
        assert_eq!(ran.load(Ordering::Relaxed), 0);
        drop(held);
        drop(pool);
        assert_eq!(ran.load(Ordering::Relaxed), 3, "queued jobs must run before the pool stops");
    }
}
