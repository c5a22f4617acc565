//! The interface to the operating system: clocks, random numbers, the file system, signals, systemd, process
//! limits and statistics, and logging.

mod append;
pub mod clock;
pub mod disk;
pub mod entropy;
pub mod listeners;
pub mod log;
pub mod medium;
pub mod notify;
pub mod process;
pub mod rlimit;
pub mod secrecy;
pub mod signal;
