//! Subtree traversals for the recursive shell commands.

use super::Shell;
use super::answer::ShellError;
use crate::client::pipeline;
use crate::common::limits::WALK_AHEAD;
use crate::error::Code;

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
    let mut stack = vec![root.to_owned()];
    while let Some(path) = stack.pop() {
        let mut names = match sh.run(&path, zk.children2(&path, watch)) {
            Ok((names, _)) => names,
            Err(f) if f.code == Some(Code::NoNode) => continue,
            Err(f) => return Err(f),
        };
        sort(&mut names);
        let children: Vec<String> = names.iter().map(|name| child(&path, name)).collect();
        for path in &children {
            visit(sh, path)?;
        }
        stack.extend(children.into_iter().rev());
    }
    Ok(())
}

/// Returns the paths of `root` and all its descendants, with parents before their children.
pub(crate) fn breadth_first(sh: &Shell, root: &str) -> Result<Vec<String>, ShellError> {
    let zk = sh.zk();
    let mut tree = vec![root.to_owned()];
    let mut at = 0;
    while at < tree.len() {
        let parents = tree[at..tree.len().min(at + WALK_AHEAD)].to_vec();
        at += parents.len();
        let lists = sh
            .wait(pipeline(&zk, parents.clone(), |zk, path| async move { zk.children(&path, false).await }));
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
