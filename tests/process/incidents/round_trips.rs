//! Tests that the commands which walk or change a tree send their requests in windows, and that an error inside a
//! window does no harm.

use oxkeeper_core::proto::OpCode;
use oxkeeper_core::types::perms;

use crate::support::ox;
use crate::support::round_trips::{
    Fate, NO_WRITE, Round, Site, WINDOW, chains, count_every_command, create, deep_tree, mixed_tree,
    wide_tree,
};

/// Round trips that do not depend on the tree, such as a `sync` or the check that the root exists.
const FIXED_ROUNDS: usize = 8;

fn start(descendants: Vec<String>) -> Site {
    Site::start(ox::binary(), descendants)
}

fn assert_every_command_uses_windows(descendants: Vec<String>) {
    for count in count_every_command(ox::binary(), descendants) {
        assert!(count.rounds <= count.bound + FIXED_ROUNDS, "too many round trips: {count:?}");
    }
}

#[test]
fn a_wide_tree_needs_few_round_trips() {
    assert_every_command_uses_windows(wide_tree());
}

#[test]
fn a_deep_tree_needs_few_round_trips() {
    assert_every_command_uses_windows(deep_tree());
}

#[test]
fn a_mixed_tree_needs_few_round_trips() {
    assert_every_command_uses_windows(mixed_tree());
}

#[test]
fn ls_prints_everything_before_an_unreadable_znode_and_nothing_after_it() {
    let site = start(chains("app", 3, 2));
    site.set_acl("/t/app001", perms::CREATE);
    let output = site.run("shell --server RELAY ls -R /t", 1);
    let listed: Vec<_> = output.lines().filter(|line| line.starts_with("/t")).collect();
    assert_eq!(listed, ["/t", "/t/app000", "/t/app001", "/t/app002", "/t/app000/n"]);
}

#[test]
fn set_acl_changes_nothing_beyond_a_znode_that_it_cannot_list() {
    let site = start(chains("app", 4, 2));
    // The first of these becomes readable through its new ACL, but the second refuses it.
    site.set_acl("/t/app000", perms::ADMIN);
    site.set_acl("/t/app002", perms::CREATE);
    let output = site.run("shell --server RELAY setAcl -R /t world:anyone:cdra", 1);
    assert!(output.contains("NoAuth for /t/app002"), "{output}");
    let changed = ["/t", "/t/app000", "/t/app000/n", "/t/app001", "/t/app001/n", "/t/app003"];
    assert_eq!(site.paths_with(NO_WRITE), changed.into());
}

#[test]
fn set_acl_stops_when_the_new_acl_denies_listing() {
    let site = start(chains("app", 2, 2));
    site.run("shell --server RELAY setAcl -R /t world:anyone:a", 1);
    assert_eq!(site.paths_with(perms::ADMIN), ["/t"].into());
    site.set_acl("/t", perms::READ);
    site.run("shell --server RELAY setAcl -R /t world:anyone:a", 1);
    assert_eq!(site.paths_with(perms::ADMIN), ["/t/app000", "/t/app001"].into());
}

#[test]
fn set_acl_finds_children_that_are_created_just_before_their_parent_is_changed() {
    let mut site = start(chains("app", 2, 2));
    let late = ["/t/app001/late", "/t/app001/late/n"];
    let zk = &site.zk;
    let mut changing_rounds = 0;
    site.run_with("shell --server RELAY setAcl -R /t world:anyone:cdra", 0, |round| {
        changing_rounds += usize::from(round.contains(OpCode::SetAcl));
        // The first such round changes only the root.
        if changing_rounds == 2 && round.contains(OpCode::SetAcl) {
            zk.wait(zk.client().multi(&late.map(create))).unwrap();
        }
        Fate::Answered
    });
    site.paths.extend(late.map(str::to_owned));
    assert_eq!(site.paths_with(NO_WRITE).len(), site.paths.len());
}

#[test]
fn acls_whose_replies_were_lost_are_counted_and_can_be_undone() {
    let site = start(chains("leaf", 100, 1));
    site.write_acl_plan();
    let lose_changes =
        |round: &Round| if round.contains(OpCode::SetAcl) { Fate::Unanswered } else { Fate::Answered };
    let (output, _) = site.run_with("acl apply plan --undo undo --server RELAY", 2, lose_changes);
    assert!(output.contains("set 0, already correct 0, skipped 0, possibly set 64"), "{output}");
    assert!(output.contains("oxkeeper acl apply undo"), "{output}");
    assert!((1..=WINDOW).contains(&site.paths_with(NO_WRITE).len()));
    site.run("acl apply undo --undo redo --server RELAY", 0);
    assert_eq!(site.paths_with(perms::ALL).len(), site.paths.len());
}

#[test]
fn a_refused_counter_holds_up_no_other_and_uses_no_steps() {
    let site = start(chains("table", 5, 1));
    site.use_counters(&site.paths[1..]);
    site.set_acl("/t/table001", perms::READ);
    let output = site.run("restore --from DATA --subtree /t --to /copy --sequence-steps 4 --server RELAY", 1);
    assert_eq!(output.matches("cannot advance").count(), 1, "{output}");
    assert!(
        output.contains("counter of /copy/table001") && output.contains("counters advanced: 4"),
        "{output}"
    );
    assert_eq!(site.child_versions("/copy"), [5, 2, 0, 2, 2, 2]);
}

/// Returns a callback that loses the replies of the `number`th round with a request of this kind.
fn lose_round(op: OpCode, number: usize) -> impl FnMut(&Round) -> Fate {
    let mut seen = 0;
    move |round| {
        seen += usize::from(round.contains(op));
        if round.contains(op) && seen == number { Fate::Unanswered } else { Fate::Answered }
    }
}

#[test]
fn set_acl_outlasts_a_lost_connection() {
    let site = start(chains("app", 100, 2));
    site.run_with("shell --server RELAY setAcl -R /t world:anyone:cdra", 0, lose_round(OpCode::SetAcl, 4));
    assert_eq!(site.paths_with(NO_WRITE).len(), site.paths.len());
}

#[test]
fn set_acl_reports_no_refusal_of_a_change_whose_reply_was_lost() {
    let site = start(chains("leaf", 10, 1));
    let (output, _) =
        site.run_with("shell --server RELAY setAcl -R /t world:anyone:r", 1, lose_round(OpCode::SetAcl, 2));
    assert!(output.contains("ConnectionLoss") && !output.contains("NoAuth"), "{output}");
    assert_eq!(site.paths_with(perms::READ).len(), site.paths.len());
}

/// The relay is as slow as a hard disk, so the batches grow until they exceed the limit.
#[test]
fn a_restore_returns_to_small_batches_under_a_small_request_limit() {
    let site = start(chains("leaf", 300, 1));
    let output =
        site.run("restore --from DATA --subtree /t --to /copy --server RELAY -Djute.maxbuffer=4096", 0);
    assert_eq!(site.child_versions("/copy")[0], 300, "{output}");
}

#[test]
fn set_acl_succeeds_although_a_child_is_deleted_before_its_turn() {
    let site = start(chains("lock", 3, 1));
    let zk = &site.zk;
    let mut changing_rounds = 0;
    site.run_with("shell --server RELAY setAcl -R /t world:anyone:cdra", 0, |round| {
        changing_rounds += usize::from(round.contains(OpCode::SetAcl));
        if changing_rounds == 2 && round.contains(OpCode::SetAcl) {
            zk.wait(zk.client().delete("/t/lock001", -1)).unwrap();
        }
        Fate::Answered
    });
}

#[test]
fn acls_that_share_a_window_with_a_refused_one_count_as_updated() {
    let site = start(chains("leaf", 10, 1));
    site.run("restore --from DATA --subtree /t --to /copy --server RELAY", 0);
    site.run("shell --server RELAY setAcl -R /copy world:anyone:cdra", 0);
    site.set_acl("/copy/leaf002", perms::READ);
    let output = site.run("restore --from DATA --subtree /t --to /copy --overwrite --server RELAY", 1);
    assert!(output.contains("ACLs updated: 10") && output.contains("already identical: 0"), "{output}");
}

#[test]
fn counters_are_advanced_in_smaller_multis_after_a_shared_multi_has_cost_the_connection() {
    let site = start(chains("table", 5, 1));
    site.use_counters(&site.paths[1..]);
    let restore = "restore --from DATA --subtree /t --to /copy --server RELAY";
    let (output, _) = site.run_with(restore, 0, lose_round(OpCode::Multi, 2));
    assert!(output.contains("counters advanced: 5"), "{output}");
}
