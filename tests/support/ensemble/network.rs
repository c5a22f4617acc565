//! Puts each member in its own network namespace and connects them with a bridge, whose links a test can cut
//! or throttle. A cut link drops packets without notifying either side.
//!
//! The machine's existing network configuration is not modified. This module adds one bridge with a private
//! address, the namespaces, and optionally a hosts file for each, and removes them all when the [`Network`]
//! is dropped.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU8, Ordering};

use crate::skip::Missing;

/// A member's network namespace and its link to the bridge.
#[derive(Clone, Debug)]
pub struct Namespace {
    /// The name of the namespace.
    pub name: String,
    /// The name of the veth interface that is attached to the bridge.
    pub port: String,
    /// The name of the veth interface inside the namespace.
    pub interface: String,
    pub address: IpAddr,
}

impl Namespace {
    /// Returns the directory whose files `ip netns exec` mounts over those in `/etc`.
    fn etc(&self) -> PathBuf {
        Path::new("/etc/netns").join(&self.name)
    }
}

/// A bridge and the namespaces that are attached to it.
pub struct Network {
    bridge: String,
    address: Ipv4Addr,
    namespaces: Vec<Namespace>,
}

static NEXT: AtomicU8 = AtomicU8::new(0);

impl Network {
    /// Creates a bridge with `count` namespaces.
    ///
    /// # Errors
    /// Fails if the machine does not allow creating them.
    pub fn new(count: usize) -> Result<Network, Missing> {
        Network::create(count).map_err(Missing::new)
    }

    fn create(count: usize) -> Result<Network, String> {
        let n = NEXT.fetch_add(1, Ordering::Relaxed);
        let tag = format!("{:x}{n:x}", std::process::id());
        // 198.18.0.0/15 is reserved for network testing, so it does not conflict with real networks.
        let net = |host: u8| Ipv4Addr::new(198, 18, (std::process::id() % 250) as u8 ^ n, host);
        let mut network = Network { bridge: format!("oxb{tag}"), address: net(254), namespaces: Vec::new() };
        // Without a MAC address of its own, a bridge uses the lowest one of its ports. Detaching that port would
        // then cut the clients off from all members until their neighbour entries expire.
        ip(&["link", "add", &network.bridge, "address", "02:00:00:00:00:01", "type", "bridge"])?;
        ip(&["addr", "add", &format!("{}/24", network.address), "dev", &network.bridge])?;
        ip(&["link", "set", &network.bridge, "up"])?;
        for host in (1..=count).filter_map(|host| u8::try_from(host).ok()) {
            let name = format!("ox{tag}-{host}");
            let port = format!("ov{tag}{host}");
            let inside = format!("oi{tag}{host}");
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

    /// Returns the address of the bridge, at which the members reach services that the test provides.
    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// Returns a copy of the namespaces, for use by the members.
    pub fn take(&mut self) -> Vec<Namespace> {
        self.namespaces.clone()
    }

    /// Returns the namespace of a member.
    pub fn namespace(&self, id: u64) -> &Namespace {
        &self.namespaces[usize::try_from(id).expect("a small number") - 1]
    }

    fn port(&self, id: u64) -> &str {
        &self.namespace(id).port
    }

    /// Gives a member an IPv6 address in addition to its IPv4 address.
    ///
    /// # Errors
    /// Returns the output of `ip` if it fails.
    pub fn add_ipv6(&self, id: u64) -> Result<IpAddr, String> {
        let Namespace { name, interface, .. } = self.namespace(id);
        let address = Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, u16::try_from(id).expect("a small number"));
        ip(&["-n", name, "addr", "add", &format!("{address}/64"), "dev", interface, "nodad"])?;
        Ok(address.into())
    }

    /// Gives a member a second IPv4 address at which the other members get no response, not even an error.
    /// Their neighbour tables map it to a MAC address that does not exist on the bridge.
    ///
    /// # Errors
    /// Returns the output of `ip` if it fails.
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

    /// Makes a member connect from a second address, as it seems to do behind NAT.
    ///
    /// # Errors
    /// Returns the output of `ip` if it fails.
    pub fn add_source_address(&self, id: u64) -> Result<IpAddr, String> {
        let Namespace { name, interface, address, .. } = self.namespace(id);
        let IpAddr::V4(first) = *address else { unreachable!("members have IPv4 addresses") };
        let second = Ipv4Addr::from_bits(first.to_bits() + 50);
        let network = format!("{}/24", Ipv4Addr::from_bits(first.to_bits() & !0xff));
        ip(&["-n", name, "addr", "add", &second.to_string(), "dev", interface])?;
        ip(&["-n", name, "route", "replace", &network, "dev", interface, "src", &second.to_string()])?;
        Ok(second.into())
    }

    /// Makes `hosts` and `localhost` the only host names that a member can resolve.
    ///
    /// # Errors
    /// Fails if the files cannot be written.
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

    /// Makes a member ask a name server at [`Network::address`] for all names except `localhost` and its own.
    ///
    /// # Errors
    /// Fails if the files cannot be written.
    pub fn use_name_server(&self, id: u64, own_name: &str) -> Result<(), String> {
        let namespace = self.namespace(id);
        self.set_hosts(id, &[(namespace.address, own_name.to_owned())])?;
        let etc = namespace.etc();
        std::fs::write(etc.join("nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files dns\n")
            .and_then(|()| std::fs::write(etc.join("resolv.conf"), format!("nameserver {}\n", self.address)))
            .map_err(|e| format!("{}: {e}", etc.display()))
    }

    fn join(&self, port: &str) -> Result<(), String> {
        ip(&["link", "set", port, "master", &self.bridge])
    }

    /// Detaches a member from the bridge, so that neither other members nor clients can reach it.
    ///
    /// # Errors
    /// Returns the output of `ip` if it fails.
    pub fn isolate(&self, id: u64) -> Result<(), String> {
        ip(&["link", "set", self.port(id), "nomaster"])
    }

    /// Undoes [`Network::isolate`] for one member.
    ///
    /// # Errors
    /// Returns the output of `ip` if it fails.
    pub fn reattach(&self, id: u64) -> Result<(), String> {
        self.join(self.port(id))
    }

    /// Cuts the link between two members. Clients and all other members can still reach both.
    ///
    /// # Errors
    /// Returns the output of `bridge` if it fails.
    pub fn cut(&self, a: u64, b: u64) -> Result<(), String> {
        [a, b]
            .iter()
            .try_for_each(|id| run("bridge", &["link", "set", "dev", self.port(*id), "isolated", "on"]))
    }

    /// Permanently cuts a member off from all other members. The others can still reach each other, and
    /// clients can reach every member. Frames between the two sides are sent to a MAC address that does not
    /// exist on the bridge.
    ///
    /// # Errors
    /// Returns the output of `ip` if it fails.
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

    /// Limits the traffic from the bridge to a member to `kbit` kbit/s.
    ///
    /// # Errors
    /// Returns the output of `tc` if it fails.
    pub fn slow(&self, id: u64, kbit: u32) -> Result<(), String> {
        let rate = format!("{kbit}kbit");
        let shape = ["root", "tbf", "rate", &rate, "burst", "16kb", "latency", "400ms"];
        run("tc", &[&["qdisc", "add", "dev", self.port(id)][..], &shape].concat())
    }

    /// Undoes [`Network::isolate`], [`Network::cut`] and [`Network::slow`] for all members.
    ///
    /// # Errors
    /// Returns the output of `ip` or `bridge` if it fails.
    pub fn heal(&self) -> Result<(), String> {
        for namespace in &self.namespaces {
            self.join(&namespace.port)?;
            run("bridge", &["link", "set", "dev", &namespace.port, "isolated", "off"])?;
            // Ignore the error, because most interfaces have no rate limit to delete.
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
