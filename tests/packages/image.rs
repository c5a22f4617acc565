//! Tests the container image. The image is built from the test binary, unpacked as a container runtime would
//! unpack it, and run with bubblewrap as a non-root user on a read-only root file system.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::need;
use crate::sandbox::terminate;
use crate::support::dirs::Dir;
use crate::support::pki::require_tool;
use crate::support::process::{self, Process};
use crate::support::skip::{self, Missing};
use crate::support::{fourlw, ox, ports};

const LIMIT: Duration = Duration::from_secs(120);

/// Runs a command and returns its output. A non-zero exit status is an error.
fn run_checked(command: Command) -> Result<String, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    match process::run(command, None, LIMIT)? {
        (status, said) if status.success() => Ok(said),
        (status, said) => Err(format!("{name}: {status}: {said}")),
    }
}

/// An unpacked image, together with the directories that serve as its volumes.
struct Image {
    home: Dir,
    entrypoint: Vec<String>,
}

impl Image {
    fn build() -> Result<Image, Missing> {
        skip::bubblewrap()?;
        require_tool("strip")?;
        let home = Dir::new("image");
        let binary = home.path().join("oxkeeper");
        let layout = home.path().join("layout");
        let mut strip = Command::new("strip");
        strip.arg("-o").arg(&binary).arg(ox::binary());
        run_checked(strip).unwrap();
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/image.sh");
        let mut build = Command::new(script);
        build.arg(&binary).arg(&layout);
        println!("{}", run_checked(build).expect("the image is built"));
        let mut image = Image { home, entrypoint: Vec::new() };
        image.unpack(&layout);
        image.run(&[], &[], &["--version"]).expect("the binary runs in the image");
        Ok(image)
    }

    /// Follows the OCI layout from the index to the layers and extracts them, as a container runtime does.
    fn unpack(&mut self, layout: &Path) {
        let read = |path: PathBuf| -> Value {
            serde_json::from_slice(&fs::read(&path).expect("a blob")).expect("JSON")
        };
        let blob = |of: &Value| {
            let digest =
                of["digest"].as_str().and_then(|text| text.strip_prefix("sha256:")).expect("a digest");
            let path = layout.join("blobs/sha256").join(digest);
            assert_eq!(Some(fs::metadata(&path).expect("the blob").len()), of["size"].as_u64());
            path
        };
        let manifest = read(blob(&read(layout.join("index.json"))["manifests"][0]));
        let for_docker = &read(layout.join("manifest.json"))[0];
        let file = |name: &Value| layout.join(name.as_str().expect("a path"));
        assert_eq!(file(&for_docker["Config"]), blob(&manifest["config"]));
        let layers = manifest["layers"].as_array().expect("layers");
        assert!(
            for_docker["Layers"].as_array().expect("layers").iter().map(file).eq(layers.iter().map(blob))
        );
        let config = read(blob(&manifest["config"]));
        assert_eq!(config["config"]["User"], "1000:1000");
        let words = config["config"]["Entrypoint"].as_array().expect("an entrypoint");
        self.entrypoint = words.iter().filter_map(|word| word.as_str().map(str::to_owned)).collect();
        let root = self.home.path().join("root");
        fs::create_dir(&root).expect("made");
        let mut listing = String::new();
        for layer in layers {
            let mut tar = Command::new("tar");
            tar.arg("-C").arg(&root).args(["--numeric-owner", "-xzvvf"]).arg(blob(layer));
            listing.push_str(&run_checked(tar).expect("unpacked"));
        }
        // The last layer that lists a directory decides its owner, which a new named volume inherits.
        for (directory, expected) in [
            (" ./", "drwxr-xr-x 0/0 "),
            (" ./data/", "drwxr-xr-x 1000/1000 "),
            (" ./conf/", "drwxrwxr-x 1000/0 "),
            (" ./bitnami/", "drwxrwxr-x 1000/0 "),
            (" ./bitnami/zookeeper/", "drwxrwxr-x 1000/0 "),
        ] {
            let entry = listing.lines().rfind(|line| line.ends_with(directory));
            assert!(entry.is_some_and(|line| line.starts_with(expected)), "{directory}: {entry:?}");
        }
    }

    /// Builds a command that runs `words` in a container with the given volumes and environment variables.
    fn command(&self, volumes: &[(&str, &str)], variables: &[(&str, &str)], words: &[&str]) -> Command {
        let mut command = Command::new("bwrap");
        command.args(["--unshare-user", "--unshare-pid", "--unshare-ipc", "--uid", "1000", "--gid", "1000"]);
        command.args(["--die-with-parent", "--clearenv", "--setenv", "PATH", "/usr/bin"]);
        command.arg("--ro-bind").arg(self.home.path().join("root")).arg("/");
        command.args(["--proc", "/proc", "--dev", "/dev"]);
        for (volume, mount_point) in volumes {
            let folder = self.home.path().join("volumes").join(volume);
            fs::create_dir_all(&folder).expect("a volume");
            command.arg("--bind").arg(folder).arg(mount_point);
        }
        for (name, value) in variables {
            command.args(["--setenv", name, value]);
        }
        command.args(words);
        command
    }

    fn run(
        &self,
        volumes: &[(&str, &str)],
        variables: &[(&str, &str)],
        words: &[&str],
    ) -> Result<String, String> {
        run_checked(self.command(volumes, variables, &[&["/usr/bin/oxkeeper"], words].concat()))
    }

    /// Starts a container through the image's entrypoint, and waits until it serves on `port`.
    fn serve(
        &self,
        name: &str,
        port: u16,
        volumes: &[(&str, &str)],
        variables: &[(&str, &str)],
        words: &[&str],
    ) -> Process {
        let entrypoint: Vec<&str> = self.entrypoint.iter().map(String::as_str).collect();
        let command = self.command(volumes, variables, &[&entrypoint, words].concat());
        let mut server =
            Process::start(command, &self.home.path().join(format!("{name}.log"))).expect("started");
        let deadline = Instant::now() + LIMIT;
        while !fourlw::serves(port) {
            assert!(server.ended().is_none() && Instant::now() < deadline, "{name}: {}", server.log());
            sleep(Duration::from_millis(30));
        }
        server
    }

    fn shell(&self, port: u16, words: &[&str]) -> String {
        let server = format!("127.0.0.1:{port}");
        let script = ["/usr/bin/zkCli.sh", "-server", &server];
        run_checked(self.command(&[], &[], &[&script, words].concat())).expect("an answer")
    }
}

#[test]
fn the_image_serves_without_root_and_takes_volumes_over() {
    let image = need!("the container image", Image::build());
    let block = ports::block(3);
    let port = block + 2;
    let servers = format!("server.1=127.0.0.1:{block}:{};127.0.0.1:{port}", block + 1);
    let variables = [("ZOO_SERVERS", servers.as_str()), ("ZOO_ADMINSERVER_ENABLED", "false")];

    // The second container reuses the first one's data volumes with a new configuration volume.
    for (conf, said) in [("conf-1", "Created /kept"), ("conf-2", "Node already exists: /kept")] {
        let volumes = [(conf, "/conf"), ("data", "/data"), ("datalog", "/datalog")];
        let mut server = image.serve(conf, port, &volumes, &variables, &["zkServer.sh", "start-foreground"]);
        let mut create =
            image.command(&[], &[], &["/usr/bin/zkCli.sh", "-server", &format!("127.0.0.1:{port}")]);
        create.args(["create", "/kept", "data"]);
        let (_, answer) = process::run(create, None, LIMIT).expect("an answer");
        assert!(answer.contains(said), "{answer}");
        let status = image.command(
            &volumes,
            &variables,
            &[&image.entrypoint[0], "container", "zkServer.sh", "status"],
        );
        assert!(run_checked(status).expect("serving").contains("Mode: standalone"));
        assert_eq!(terminate(&mut server), Some(0), "{}", server.log());
    }

    // Move the data that the previous containers wrote into a volume with the layout of Bitnami's image.
    let volumes = image.home.path().join("volumes");
    fs::create_dir_all(volumes.join("bitnami")).expect("made");
    fs::rename(volumes.join("data"), volumes.join("bitnami/data")).expect("moved");
    let port_text = port.to_string();
    let variables = [("ZOO_PORT_NUMBER", port_text.as_str()), ("ALLOW_ANONYMOUS_LOGIN", "yes")];
    let given = [("conf-3", "/conf"), ("bitnami", "/bitnami/zookeeper"), ("datalog", "/datalog")];
    let variables = [&variables[..], &[("ZOO_DATA_LOG_DIR", "/datalog")]].concat();
    let mut server = image.serve("bitnami", port, &given, &variables, &[]);
    assert!(image.shell(port, &["get", "/kept"]).contains("data"));
    assert_eq!(terminate(&mut server), Some(0), "{}", server.log());

    // A new named volume starts as a copy of the image's `/bitnami`. The values below keep their quotes, as
    // they can when they come from a Compose file.
    fs::create_dir_all(volumes.join("new/zookeeper")).expect("made");
    let given = [("conf-4", "/conf"), ("new", "/bitnami"), ("data-4", "/data"), ("datalog-4", "/datalog")];
    let variables = [
        ("ZOO_PORT_NUMBER", port_text.as_str()),
        ("ZOO_ENABLE_AUTH", "\"yes\""),
        ("ZOO_SERVER_USERS", "bob"),
        ("ZOO_SERVER_PASSWORDS", "hunter2"),
        ("ZOO_CLIENT_USER", "bob"),
        ("ZOO_CLIENT_PASSWORD", "hunter2"),
        ("JVMFLAGS", "\"-Xmx1g -Dzookeeper.sessionRequireClientSASLAuth=true\""),
    ];
    let address = format!("127.0.0.1:{port}");
    let whoami = ["/usr/bin/zkCli.sh", "-server", &address, "whoami"];
    for command in
        [&["/opt/bitnami/scripts/zookeeper/run.sh"][..], &["zkServer.sh", "start-foreground", "zoo.cfg"]]
    {
        let mut server = image.serve("new", port, &given, &variables, command);
        assert!(
            run_checked(image.command(&given, &variables, &whoami)).expect("an answer").contains("sasl: bob")
        );
        let root_acl = ["/usr/bin/zkCli.sh", "-server", &address, "getAcl", "/"];
        let acl = run_checked(image.command(&given, &variables, &root_acl)).expect("an answer");
        assert!(acl.contains("'sasl,'bob") && !acl.contains("anyone"), "{acl}");
        assert!(run_checked(image.command(&[], &[], &whoami)).is_err(), "JVMFLAGS requires authentication");
        assert_eq!(terminate(&mut server), Some(0), "{}", server.log());
        assert!(!server.log().contains("hunter2") && !server.log().contains("no effect"), "{}", server.log());
    }
    assert!(volumes.join("new/zookeeper/data/version-2").is_dir());
    assert_eq!(fs::read_dir(volumes.join("data-4")).expect("a volume").count(), 0);
}

#[test]
fn a_container_that_cannot_start_says_why() {
    let image = need!("the container image", Image::build());
    let entrypoint = ["/usr/bin/oxkeeper", "container"];
    let says = |volumes: &[(&str, &str)], variables: &[(&str, &str)], words: &[&str]| {
        let command = image.command(volumes, variables, &[&entrypoint[..], words].concat());
        let (status, said) = process::run(command, None, LIMIT).expect("an end");
        assert!(!status.success(), "{said}");
        said
    };
    assert!(says(&[], &[], &[]).contains("mount a volume there that user 1000 can write to"));
    assert!(says(&[], &[], &["bash"]).contains("bash is not available in this image"));
    let volumes = [("conf", "/conf"), ("data", "/data"), ("datalog", "/datalog")];
    assert!(
        says(&volumes, &[("ZOO_TICK_TIME", "1\n2")], &[]).contains("ZOO_TICK_TIME contains a line break")
    );
}
