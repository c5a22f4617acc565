//! Members in network namespaces of their own, joined by a bridge that the test cuts and slows.
//!
//! # Invariants
//! * Nothing of this machine's own network is changed: one bridge with a private address, and a hosts file for each
//!   namespace, all removed with their guard.
//! * A cut drops what is sent, without telling either side.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU8, Ordering};

/// A member's place in the network.
#[derive(Clone, Debug)]
pub struct Namespace {
    /// Name of the namespace.
    pub name: String,
    /// The bridge's end of its cable.
    pub port: String,
    /// The member's end of its cable.
    pub interface: String,
    pub address: IpAddr,
}

impl Namespace {
    /// The files in this directory replace those of /etc for `ip netns exec`.
    fn etc(&self) -> PathBuf {
        Path::new("/etc/netns").join(&self.name)
    }
}

/// A bridge and what hangs on it.
pub struct Network {
    bridge: String,
    namespaces: Vec<Namespace>,
}

static NEXT: AtomicU8 = AtomicU8::new(0);

impl Network {
    /// A bridge with `count` namespaces.
    ///
    /// # Errors
    /// Why this machine does not allow it.
    pub fn new(count: usize) -> Result<Network, String> {
        let n = NEXT.fetch_add(1, Ordering::Relaxed);
        let tag = format!("{:x}{n:x}", std::process::id());
        // 198.18/15 is set apart for tests of networks: nobody's own.
        let net = |host: u8| Ipv4Addr::new(198, 18, (std::process::id() % 250) as u8 ^ n, host);
        let mut network = Network { bridge: format!("oxb{tag}"), namespaces: Vec::new() };
        ip(&["link", "add", &network.bridge, "type", "bridge"])?;
        ip(&["addr", "add", &format!("{}/24", net(254)), "dev", &network.bridge])?;
        ip(&["link", "set", &network.bridge, "up"])?;
        for host in (1..=count).filter_map(|host| u8::try_from(host).ok()) {
            let name = format!("ox{tag}-{host}");
            let (port, inside) = (format!("ov{tag}{host}"), format!("oi{tag}{host}"));
            ip(&["netns", "add", &name])?;
            let address = net(host);
            network.namespaces.push(Namespace {
                name: name.clone(),
                port: port.clone(),
                interface: inside.clone(),
                address: address.into(),
            });
            ip(&["link", "add", &port, "type", "veth", "peer", "name", &inside])?;
            ip(&["link", "set", &inside, "netns", &name])?;
            ip(&["-n", &name, "addr", "add", &format!("{address}/24"), "dev", &inside])?;
            ip(&["-n", &name, "link", "set", &inside, "up"])?;
            ip(&["-n", &name, "link", "set", "lo", "up"])?;
            ip(&["link", "set", &port, "up"])?;
            network.join(&port)?;
        }
        Ok(network)
    }

    /// The namespaces, for the members.
    pub fn take(&mut self) -> Vec<Namespace> {
        self.namespaces.clone()
    }

    /// The namespace of a member.
    pub fn namespace(&self, id: u64) -> &Namespace {
        &self.namespaces[usize::try_from(id).expect("a small number") - 1]
    }

    fn port(&self, id: u64) -> &str {
        &self.namespace(id).port
    }

    /// Gives a member an IPv6 address beside its IPv4 address.
    ///
    /// # Errors
    /// What `ip` said.
    pub fn add_ipv6(&self, id: u64) -> Result<IpAddr, String> {
        let Namespace { name, interface, .. } = self.namespace(id);
        let address = Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, u16::try_from(id).expect("a small number"));
        ip(&["-n", name, "addr", "add", &format!("{address}/64"), "dev", interface, "nodad"])?;
        Ok(address.into())
    }

    /// Gives a member a second IPv4 address on which the other members get no answer, not even an error: they send
    /// its frames to a hardware address that nobody on the bridge has.
    ///
    /// # Errors
    /// What `ip` said.
    pub fn add_silent_address(&self, id: u64) -> Result<IpAddr, String> {
        let own = self.namespace(id);
        let IpAddr::V4(first) = own.address else { unreachable!("members have IPv4 addresses") };
        let address = Ipv4Addr::from_bits(first.to_bits() + 100);
        let text = address.to_string();
        ip(&["-n", &own.name, "addr", "add", &text, "dev", &own.interface])?;
        for Namespace { name, interface, .. } in self.namespaces.iter().filter(|other| other.name != own.name)
        {
            ip(&["-n", name, "neigh", "add", &text, "lladdr", "02:00:00:00:00:fe", "dev", interface])?;
        }
        Ok(address.into())
    }

    /// Makes these the only host names that a member knows, beside localhost.
    ///
    /// # Errors
    /// The files cannot be written.
    pub fn set_hosts(&self, id: u64, hosts: &[(IpAddr, String)]) -> Result<(), String> {
        let etc = self.namespace(id).etc();
        let mut lines = vec!["127.0.0.1 localhost\n".to_owned()];
        lines.extend(hosts.iter().map(|(address, name)| format!("{address} {name}\n")));
        std::fs::create_dir_all(&etc)
            .and_then(|()| std::fs::write(etc.join("hosts"), lines.concat()))
            .and_then(|()| std::fs::write(etc.join("host.conf"), "multi on\n"))
            .and_then(|()| {
                std::fs::write(etc.join("nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files\n")
            })
            .map_err(|e| format!("{}: {e}", etc.display()))
    }

    fn join(&self, port: &str) -> Result<(), String> {
        ip(&["link", "set", port, "master", &self.bridge])
    }

    /// Takes a member off the bridge: nobody reaches it, clients neither.
    ///
    /// # Errors
    /// What `ip` said.
    pub fn isolate(&self, id: u64) -> Result<(), String> {
        ip(&["link", "set", self.port(id), "nomaster"])
    }

    /// Cuts these members from each other alone; clients and all others still reach both.
    ///
    /// # Errors
    /// What `bridge` said.
    pub fn cut(&self, a: u64, b: u64) -> Result<(), String> {
        [a, b]
            .iter()
            .try_for_each(|id| run("bridge", &["link", "set", "dev", self.port(*id), "isolated", "on"]))
    }

    /// Cuts a member off from all other members, for good. They still reach each other, and clients reach them all.
    /// Frames between the two sides go to a hardware address that nobody on the bridge has.
    ///
    /// # Errors
    /// What `ip` said.
    pub fn cut_off(&self, id: u64) -> Result<(), String> {
        let own = self.namespace(id);
        for other in self.namespaces.iter().filter(|other| other.name != own.name) {
            for (from, to) in [(own, other), (other, own)] {
                let neighbour =
                    [&to.address.to_string(), "lladdr", "02:00:00:00:00:fe", "dev", &from.interface];
                ip(&[&["-n", &from.name, "neigh", "replace"][..], &neighbour].concat())?;
            }
        }
        Ok(())
    }

    /// Lets a member send and be sent only so many kilobits a second.
    ///
    /// # Errors
    /// What `tc` said.
    pub fn slow(&self, id: u64, kbit: u32) -> Result<(), String> {
        let rate = format!("{kbit}kbit");
        let shape = ["root", "tbf", "rate", &rate, "burst", "16kb", "latency", "400ms"];
        run("tc", &[&["qdisc", "add", "dev", self.port(id)][..], &shape].concat())
    }

    /// Ends all cuts and shapes.
    ///
    /// # Errors
    /// What `ip` said.
    pub fn heal(&self) -> Result<(), String> {
        for namespace in &self.namespaces {
            self.join(&namespace.port)?;
            run("bridge", &["link", "set", "dev", &namespace.port, "isolated", "off"])?;
            // There is none on most of them.
            let _ = run("tc", &["qdisc", "del", "dev", &namespace.port, "root"]);
        }
        Ok(())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for namespace in &self.namespaces {
            let _ = ip(&["link", "del", &namespace.port]);
            let _ = ip(&["netns", "del", &namespace.name]);
            let _ = std::fs::remove_dir_all(namespace.etc());
        }
        let _ = ip(&["link", "del", &self.bridge]);
    }
}

fn ip(args: &[&str]) -> Result<(), String> {
    run("ip", args)
}

fn run(program: &str, args: &[&str]) -> Result<(), String> {
    let output = Command::new(program).args(args).output().map_err(|e| format!("{program}: {e}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    let named = || format!("{program} {}: {}", args.join(" "), said.trim());
    if output.status.success() { Ok(()) } else { Err(named()) }
}
