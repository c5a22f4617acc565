//! Tests of ensembles that mix ZooKeeper and Oxkeeper servers, for every role and every supported ZooKeeper
//! version.
//!
//! Each combination is called a *cell*. A cell runs under load while its leader is killed. At the end, all
//! members must have the same state, with valid digests and every acknowledged write.
//!
//! CI runs [`matrix::FEW`] cells. `make mixed` sets `OXKEEPER_FULL=1` and runs all of them, plus
//! a control with only ZooKeeper servers. It lists the cells that cannot run on this machine, and fails if
//! there are any.

mod cell;
mod control;
mod held;
mod large_session;
mod matrix;
mod migration;
mod observers;
mod reconfiguration;
mod root_digest;
mod separate_stores;
mod session;
mod sites;
mod workload;
