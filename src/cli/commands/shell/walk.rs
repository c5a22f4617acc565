//! Subtree traversals for the recursive shell commands.

use super::Shell;
use super::answer::ShellError;
use crate::client::{Client, ClientError, pipeline};
use crate::common::limits::WALK_AHEAD;
use crate::ensemble::look_ahead::{Fetched, LookAhead};
use crate::error::Code;

/// The names of a znode's children, in the order of [`sort`].
pub(super) type Listing = Result<Vec<String>, ClientError>;

/// Visits `root` and all its descendants in the order of `ZKUtil.visitSubTreeDFS`: first all children of a
/// znode, then the descendants of each child in turn.
///
/// The root must exist. If a descendant is deleted during the traversal, its subtree is skipped.
pub(crate) fn depth_first(
    sh: &mut Shell,
    root: &str,
    watch: bool,
    mut visit: impl FnMut(&mut Shell, &str) -> Result<(), ShellError>,
) -> Result<(), ShellError> {
    let zk = sh.zk();
    // This read fails if the root does not exist, and sets a data watch on it if `watch` is true.
    sh.run(root, zk.get(root, watch))?;
    visit(sh, root)?;
    // After an error, a watch must not remain on a znode that the traversal has not reached.
    let mut walk = LookAhead::new(root, if watch { 1 } else { WALK_AHEAD });
    while let Some((path, listing)) = walk.step(|paths| list_all(sh, paths, watch)) {
        let names = match listing {
            Ok(names) => names,
            Err(e) if e.code() == Code::NoNode => continue,
            Err(e) => return Err(ShellError::from_client_error(&e, &path)),
        };
        for name in &names {
            visit(sh, &child(&path, name))?;
        }
    }
    Ok(())
}

pub(super) async fn list(zk: &Client, path: &str, watch: bool) -> Listing {
    let (mut names, _) = zk.children2(path, watch).await?;
    sort(&mut names);
    Ok(names)
}

/// Lists a batch of a [`LookAhead`] in one round trip.
pub(super) fn list_all(sh: &Shell, paths: &[String], watch: bool) -> Vec<Fetched<Listing>> {
    let zk = sh.zk();
    sh.wait(pipeline(paths.iter().map(async |path| {
        let value = list(&zk, path, watch).await;
        let children = value.clone().unwrap_or_default();
        let bytes = children.iter().map(|name| size_of::<String>() + name.len()).sum();
        Fetched { value, bytes, children }
    })))
}

/// Returns the paths of `root` and all its descendants, with parents before their children.
pub(crate) fn breadth_first(sh: &Shell, root: &str) -> Result<Vec<String>, ShellError> {
    let zk = sh.zk();
    let mut tree = vec![root.to_owned()];
    let mut at = 0;
    while at < tree.len() {
        let parents = tree[at..tree.len().min(at + WALK_AHEAD)].to_vec();
        at += parents.len();
        let lists = sh.wait(pipeline(parents.iter().map(|path| zk.children(path, false))));
        for (path, names) in parents.iter().zip(lists) {
            let names = names.map_err(|e| ShellError::from_client_error(&e, path))?;
            tree.extend(names.iter().map(|name| child(path, name)));
        }
    }
    Ok(tree)
}

/// Returns the path of the child `name` of `parent`.
pub(crate) fn child(parent: &str, name: &str) -> String {
    if parent == "/" { format!("/{name}") } else { format!("{parent}/{name}") }
}

/// Sorts names as Java sorts strings, by UTF-16 code units.
pub(crate) fn sort(names: &mut [String]) {
    names.sort_unstable_by(|a, b| a.encode_utf16().cmp(b.encode_utf16()));
}
