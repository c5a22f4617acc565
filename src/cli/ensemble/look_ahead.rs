//! The order of a depth-first walk that fetches many znodes in each batch, whatever the shape of the tree.
//!
//! The walk keeps a stack of everything that it has yet to return, in visiting order. When the next znode has not
//! been fetched, it fetches the first unfetched znodes on the stack. These include the children of znodes that
//! have been fetched but not returned, so parents with few children share a batch.
//!
//! A batch that is not full contains every znode whose name is known, and so shortens the longest remaining path
//! by one level. A tree of `n` znodes therefore needs at most `n / window` batches plus one for each level, unless
//! the walk reaches [`LOOK_AHEAD_BYTES`].
//!
//! This module sends no requests. The caller supplies the function that fetches a batch.

use std::vec;

/// The walk does not look beyond this many bytes of znodes that it has fetched but not returned. For each level of
/// the current path, it therefore holds at most this amount and one batch.
const LOOK_AHEAD_BYTES: usize = 8 << 20;

/// The result of fetching one znode.
pub(crate) struct Fetched<T> {
    /// What the walk returns for the znode. An error belongs here too, so that the caller sees it in its turn.
    pub value: T,
    /// The heap memory that `value` holds.
    pub bytes: usize,
    /// The names of the children, in visiting order.
    pub children: Vec<String>,
}

enum Entry<T> {
    Fetched {
        path: String,
        value: T,
        bytes: usize,
    },
    /// One or more siblings. They share the start of their paths, which can be long.
    Unfetched {
        prefix: String,
        names: vec::IntoIter<String>,
    },
}

/// A walk that returns parents before their children.
pub(crate) struct LookAhead<T> {
    /// The last entry is visited next.
    stack: Vec<Entry<T>>,
    window: usize,
}

impl<T> LookAhead<T> {
    /// Starts a walk over `top` and its descendants, with batches of up to `window` znodes. With a window of 1,
    /// each znode is fetched only when it is returned.
    pub(crate) fn new(top: &str, window: usize) -> LookAhead<T> {
        assert!(window > 0);
        let names = vec![top.to_owned()].into_iter();
        LookAhead { stack: vec![Entry::Unfetched { prefix: String::new(), names }], window }
    }

    /// Returns the next path and its value. If necessary, calls `fetch`, which returns one result for each path.
    pub(crate) fn step(&mut self, fetch: impl FnOnce(&[String]) -> Vec<Fetched<T>>) -> Option<(String, T)> {
        if let Entry::Unfetched { .. } = self.stack.last()? {
            self.fetch_batch(fetch);
        }
        match self.stack.pop()? {
            Entry::Fetched { path, value, .. } => Some((path, value)),
            Entry::Unfetched { .. } => unreachable!("a batch starts with the next znode"),
        }
    }

    /// Makes these children of `parent`, and their descendants, the next znodes to be visited.
    pub(crate) fn descend(&mut self, parent: &str, names: Vec<String>) {
        if !names.is_empty() {
            let prefix = if parent == "/" { parent.to_owned() } else { format!("{parent}/") };
            self.stack.push(Entry::Unfetched { prefix, names: names.into_iter() });
        }
    }

    fn fetch_batch(&mut self, fetch: impl FnOnce(&[String]) -> Vec<Fetched<T>>) {
        let mut paths = Vec::new();
        // The entries that were taken off the stack, with `None` in the place of each of `paths`.
        let mut scanned = Vec::new();
        let mut scanned_bytes = 0;
        while paths.len() < self.window && scanned_bytes < LOOK_AHEAD_BYTES {
            match self.stack.last_mut() {
                None => break,
                Some(Entry::Fetched { path, bytes, .. }) => {
                    scanned_bytes += size_of::<Entry<T>>() + path.len() + *bytes;
                    scanned.push(self.stack.pop());
                }
                Some(Entry::Unfetched { prefix, names }) => {
                    paths.extend(names.next().map(|name| format!("{prefix}{name}")));
                    scanned.push(None);
                    // In a deep chain, the prefixes of all levels together would need the square of its depth.
                    if names.as_slice().is_empty() {
                        self.stack.pop();
                    }
                }
            }
        }
        let mut results = fetch(&paths);
        for entry in scanned.into_iter().rev() {
            let entry = entry.unwrap_or_else(|| {
                let (path, result) = paths.pop().zip(results.pop()).expect("each path has a result");
                self.descend(&path, result.children);
                Entry::Fetched { path, value: result.value, bytes: result.bytes }
            });
            self.stack.push(entry);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use oxkeeper_test_support::rng::Rng;

    use super::*;

    /// The names of the children of each path.
    struct Tree(BTreeMap<String, Vec<String>>);

    /// What a complete walk has done.
    #[derive(Default)]
    struct Trace {
        order: Vec<String>,
        batches: usize,
        fetched: usize,
        /// The highest number of znodes that had been fetched but not returned.
        most_held: usize,
    }

    fn join(parent: &str, name: &str) -> String {
        format!("{}/{name}", parent.trim_end_matches('/'))
    }

    impl Tree {
        fn new() -> Tree {
            Tree(BTreeMap::from([("/".to_owned(), Vec::new())]))
        }

        fn add(&mut self, parent: &str) -> String {
            let names = self.0.get_mut(parent).unwrap();
            let name = names.len().to_string();
            let path = join(parent, &name);
            names.push(name);
            self.0.insert(path.clone(), Vec::new());
            path
        }

        /// Each seed has its own mixture of chains, wide parents and bushes.
        fn random(rng: &mut Rng) -> Tree {
            let mut tree = Tree::new();
            let mut paths = vec!["/".to_owned()];
            let chains = rng.below(100);
            let hubs = rng.below(100);
            for _ in 0..rng.below(500) {
                let parent = match (rng.chance(chains), rng.chance(hubs)) {
                    (true, _) => paths.last().unwrap(),
                    (false, true) => rng.pick(&paths[..paths.len().min(3)]),
                    (false, false) => rng.pick(&paths),
                };
                paths.push(tree.add(parent));
            }
            tree
        }

        fn depth_first(&self, path: &str, order: &mut Vec<String>) {
            order.push(path.to_owned());
            for name in &self.0[path] {
                self.depth_first(&join(path, name), order);
            }
        }

        fn levels(&self, path: &str) -> usize {
            1 + self.0[path].iter().map(|name| self.levels(&join(path, name))).max().unwrap_or(0)
        }

        /// Walks the tree as if each znode held `bytes`.
        fn walk(&self, window: usize, bytes: usize) -> Trace {
            let mut walk = LookAhead::new("/", window);
            let mut trace = Trace::default();
            while let Some((path, value)) = walk.step(|paths| {
                assert!((1..=window).contains(&paths.len()));
                trace.batches += 1;
                trace.fetched += paths.len();
                trace.most_held = trace.most_held.max(trace.fetched - trace.order.len());
                let fetch =
                    |path: &String| Fetched { value: path.clone(), bytes, children: self.0[path].clone() };
                paths.iter().map(fetch).collect()
            }) {
                assert_eq!(path, value);
                trace.order.push(path);
            }
            trace
        }
    }

    #[test]
    fn every_znode_is_fetched_once_and_returned_in_depth_first_order() {
        for seed in 0..300 {
            let mut rng = Rng::new(seed);
            let tree = Tree::random(&mut rng);
            let trace = tree.walk(*rng.pick(&[1, 2, 7, 64]), *rng.pick(&[0, 1 << 20, LOOK_AHEAD_BYTES]));
            let mut expected = Vec::new();
            tree.depth_first("/", &mut expected);
            assert_eq!(trace.order, expected, "seed {seed}");
            assert_eq!(trace.fetched, expected.len(), "seed {seed}");
        }
    }

    #[test]
    fn at_most_one_batch_for_each_level_is_not_full() {
        for seed in 0..300 {
            let mut rng = Rng::new(seed);
            let tree = Tree::random(&mut rng);
            let window = *rng.pick(&[2, 7, 64]);
            assert!(tree.walk(window, 0).batches <= tree.0.len() / window + tree.levels("/"), "seed {seed}");
        }
    }

    #[test]
    fn a_window_of_one_does_not_look_ahead() {
        for seed in 0..20 {
            assert_eq!(Tree::random(&mut Rng::new(seed)).walk(1, 0).most_held, 1, "seed {seed}");
        }
    }

    #[test]
    fn large_znodes_do_not_pile_up_while_a_chain_is_walked() {
        let mut tree = Tree::new();
        (0..100).fold("/".to_owned(), |parent, _| tree.add(&parent));
        for _ in 0..2000 {
            tree.add("/");
        }
        assert!(tree.walk(64, 0).most_held > 1900);
        assert!(tree.walk(64, LOOK_AHEAD_BYTES / 100).most_held <= 100 + 64);
    }
}
