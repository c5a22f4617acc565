//! Tests of a last copy that need real file systems and links.

use std::fs;
use std::os::unix::fs::symlink;

use super::disk::RealDisk;
use crate::disk::Disk as _;
use crate::storage::replaced::last_copy::{begin_in, incomplete, kept};
use crate::storage::{Dirs, replaced, set_aside};
use crate::types::Zxid;

#[test]
fn a_set_that_cannot_be_beside_the_live_files_is_whole_inside_their_directory() {
    for (is_other_file_system, is_damaged) in [(false, false), (false, true), (true, false), (true, true)] {
        let (home, memory) = (tempfile::tempdir().unwrap(), tempfile::tempdir_in("/dev/shm").unwrap());
        let disk = RealDisk::new();
        let dirs = Dirs::new(home.path(), home.path());
        disk.create_dir_all(&dirs.oxkeeper()).unwrap();
        if is_other_file_system {
            symlink(memory.path(), dirs.snap()).unwrap();
        } else {
            disk.create_dir_all(&dirs.snap()).unwrap();
        }
        if disk.is_same_file_system(home.path(), &dirs.snap()) {
            // A dangling link makes the creation of the directory fail, also for root.
            symlink("missing/set", home.path().join("last-copy-1")).unwrap();
        }
        let files = ["snapshot.0", "log.1"];
        files.iter().for_each(|name| fs::write(dirs.snap().join(name), name).unwrap());
        let set = begin_in(&disk, &dirs).unwrap();
        assert_eq!(set, dirs.snap().join("last-copy-1"));
        if is_damaged {
            set_aside::set_aside(&disk, &dirs, 1, "a flipped bit").unwrap();
        } else {
            replaced::keep_namesake(&disk, &dirs, Zxid::ZERO).unwrap();
            replaced::set_aside(&disk, &dirs, Zxid::ZERO).unwrap();
        }
        for name in files {
            assert_eq!(fs::read_to_string(set.join("version-2").join(name)).unwrap(), name);
        }
        assert_eq!((kept(&disk, &dirs), incomplete(&disk, &dirs).unwrap()), (vec![set], None));
        let restored = home.path().join("version-2.before-restore-1");
        fs::rename(dirs.snap(), &restored).unwrap();
        assert_eq!(kept(&disk, &dirs), [restored.join("last-copy-1")]);
    }
}
