//! Finds the keytab of a login module that sets `useKeyTab=true` without `keyTab`.
//!
//! The search order is the same as in Java: `default_keytab_name` in krb5.conf, then `krb5.keytab` in the
//! user's home directory. If neither applies, the default of the MIT tools is used.

use std::path::{Path, PathBuf};

use super::krb5_conf::Krb5Conf;
use crate::config::jaas::{KerberosLoginOptions, path};

/// The default keytab of the MIT Kerberos tools.
const SYSTEM_KEYTAB: &str = "/etc/krb5.keytab";

/// Returns the path of a login module's keytab, or `None` if the module does not use one.
pub fn keytab_of(module: &KerberosLoginOptions) -> Option<PathBuf> {
    module.keytab.clone().or_else(|| module.default_keytab.then(default_keytab))
}

fn default_keytab() -> PathBuf {
    let home = std::env::var_os("HOME").map(PathBuf::from);
    choose_keytab(&Krb5Conf::of_process(), home.as_deref(), &|path| path.exists())
}

fn choose_keytab(conf: &Krb5Conf, home: Option<&Path>, exists: &dyn Fn(&Path) -> bool) -> PathBuf {
    let names = conf.first(&["libdefaults", "default_keytab_name"]).unwrap_or_default();
    let named: Vec<PathBuf> = names.split([',', ' ']).filter(|n| !n.is_empty()).map(path).collect();
    // Use the first listed file that exists. If none exists, use the last one anyway, so that the resulting
    // error names the configured file.
    let present = named.iter().find(|path| exists(path)).or(named.last());
    let at_home = || home.map(|home| home.join("krb5.keytab")).filter(|path| exists(path));
    present.cloned().or_else(at_home).unwrap_or_else(|| PathBuf::from(SYSTEM_KEYTAB))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn krb5_conf_comes_before_the_home_directory() {
        let dir = tempfile::tempdir().unwrap();
        let conf = dir.path().join("krb5.conf");
        let with = |line: &str, there: &[&str]| {
            std::fs::write(&conf, format!("[libdefaults]\n{line}\n")).unwrap();
            let read = Krb5Conf::read(std::slice::from_ref(&conf));
            let exists = |path: &Path| there.iter().any(|there| path == Path::new(there));
            choose_keytab(&read, Some(Path::new("/home/zk")), &exists).display().to_string()
        };
        let home = "/home/zk/krb5.keytab";
        assert_eq!(with("default_keytab_name = FILE:/a", &[home]), "/a");
        assert_eq!(with("default_keytab_name = /a,FILE:/b", &["/b"]), "/b");
        assert_eq!(with("", &[home]), home);
        assert_eq!(with("", &[]), SYSTEM_KEYTAB);
    }
}
