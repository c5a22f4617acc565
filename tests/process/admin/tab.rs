//! A tab of Chromium that a test can click and type in, through the DevTools protocol.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::dirs::Dir;
use crate::support::process::Process;
use crate::support::wait::within;

const TIMEOUT: Duration = Duration::from_secs(180);
const DESKTOP: u32 = 1200;
const PHONE: u32 = 375;

pub struct Tab {
    pipe: BufReader<UnixStream>,
    session: Option<String>,
    last_id: u64,
    process: Process,
    _home: Dir,
}

impl Tab {
    /// Starts a browser with its profile and its certificates in `home`.
    pub fn start(home: Dir) -> Tab {
        let (ours, theirs) = UnixStream::pair().expect("a pair of sockets");
        ours.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        // Chromium reads the protocol from descriptor 3, and writes it to descriptor 4.
        let script = "exec chromium --headless --no-sandbox --disable-gpu --no-first-run --disable-background-networking \
             --disable-component-update --disable-sync --disable-quic --hide-scrollbars --ignore-certificate-errors \
             --remote-debugging-pipe --user-data-dir=\"$HOME/profile\" 3<&0 4<&0";
        let mut command = Command::new("sh");
        command.args(["-c", script]).env("HOME", home.path()).stdin(OwnedFd::from(theirs));
        let process = Process::start_with_input(command, &home.path().join("log")).expect("Chromium");
        let mut tab = Tab { pipe: BufReader::new(ours), session: None, last_id: 0, process, _home: home };
        let target = tab.call("Target.createTarget", json!({ "url": "about:blank" }));
        let attached =
            tab.call("Target.attachToTarget", json!({ "targetId": target["targetId"], "flatten": true }));
        tab.session = attached["sessionId"].as_str().map(str::to_owned);
        tab.call("Emulation.setFocusEmulationEnabled", json!({ "enabled": true }));
        tab.resize(DESKTOP);
        tab
    }

    /// Returns null if the call fails, as it does while a page is being replaced.
    fn call(&mut self, method: &str, params: Value) -> Value {
        self.last_id += 1;
        let mut message = json!({ "id": self.last_id, "method": method, "params": params });
        if let Some(session) = &self.session {
            message["sessionId"] = session.as_str().into();
        }
        self.pipe.get_mut().write_all(format!("{message}\0").as_bytes()).expect("sent");
        loop {
            let mut bytes = Vec::new();
            self.pipe.read_until(0, &mut bytes).expect("an answer");
            assert_eq!(bytes.pop(), Some(0), "Chromium has exited");
            let mut answer: Value = serde_json::from_slice(&bytes).expect("JSON");
            if answer["id"] == self.last_id {
                return answer["result"].take();
            }
        }
    }

    pub fn evaluate(&mut self, script: &str) -> Value {
        self.call("Runtime.evaluate", json!({ "expression": script, "returnByValue": true }))["result"]["value"].take()
    }

    pub fn text(&mut self) -> String {
        self.evaluate("document.body.innerText").as_str().unwrap_or_default().to_owned()
    }

    #[track_caller]
    pub fn wait_until(&mut self, condition: &str) {
        assert!(within(TIMEOUT, || self.evaluate(condition) == true), "{condition}:\n{}", self.text());
    }

    /// Runs `script`, and waits for the page to which it leads.
    #[track_caller]
    fn navigate(&mut self, script: &str) {
        let done = self.evaluate(&format!("window.isOld = true; {script}; true"));
        assert_eq!(done, true, "{script}:\n{}", self.text());
        self.wait_until("!window.isOld && document.readyState === 'complete'");
    }

    pub fn open(&mut self, url: &str) {
        self.evaluate("window.isOld = true");
        self.call("Page.navigate", json!({ "url": url }));
        self.wait_until("!window.isOld && document.readyState === 'complete'");
    }

    /// Clicks the first link or button whose text begins with `label`.
    #[track_caller]
    pub fn click(&mut self, label: &str) {
        let label = json!(label);
        self.navigate(&format!("[...document.querySelectorAll('a, button')].find((e) => e.textContent.startsWith({label})).click()"));
    }

    /// Replaces the text of the visible field `name`.
    pub fn type_into(&mut self, name: &str, text: &str) {
        self.evaluate(&format!("document.querySelector('input[name={name}]:not([type])').select()"));
        self.evaluate(&format!("document.querySelector('input[name={name}]:not([type])').focus()"));
        self.call("Input.insertText", json!({ "text": text }));
    }

    /// Reloads the page until it shows all of `parts`, and returns its text.
    #[track_caller]
    pub fn shows(&mut self, parts: &[&str]) -> String {
        let mut text = String::new();
        let is_shown = within(TIMEOUT / 3, || {
            text = self.text();
            let is_shown = parts.iter().all(|part| text.contains(part));
            if !is_shown {
                self.navigate("location.reload()");
            }
            is_shown
        });
        assert!(is_shown, "{parts:?}:\n{text}");
        text
    }

    /// Makes the page's script refresh it now.
    pub fn refresh(&mut self) {
        self.call("Runtime.evaluate", json!({ "expression": "refresh()", "awaitPromise": true }));
    }

    fn resize(&mut self, width: u32) {
        let metrics = json!({ "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", metrics);
    }

    /// Checks that the page fits a phone and a desktop, and saves both pictures if `OXKEEPER_SCREENSHOTS` is set.
    #[track_caller]
    pub fn check_layout(&mut self, name: &str) {
        for width in [PHONE, DESKTOP] {
            self.resize(width);
            if let Some(directory) = std::env::var_os("OXKEEPER_SCREENSHOTS") {
                let height = self.evaluate("Math.min(document.documentElement.scrollHeight, 1600)");
                let clip = json!({ "x": 0, "y": 0, "width": width, "height": height, "scale": 1 });
                let picture = self
                    .call("Page.captureScreenshot", json!({ "clip": clip, "captureBeyondViewport": true }));
                let bytes = STANDARD.decode(picture["data"].as_str().expect("a picture")).expect("Base64");
                std::fs::write(std::path::Path::new(&directory).join(format!("{name}-{width}.png")), bytes)
                    .expect("saved");
            }
            let used = self.evaluate("document.documentElement.scrollWidth").as_u64();
            assert!(used.is_some_and(|used| used <= width.into()), "{name} takes {used:?} of {width} pixels");
            if width == PHONE {
                let lowest =
                    self.evaluate("Math.min(...[...document.links].map((link) => link.offsetHeight))");
                assert!(lowest.as_u64() >= Some(24), "{name} has a link that is {lowest} pixels high");
            }
        }
    }
}

impl Drop for Tab {
    fn drop(&mut self) {
        // Unlike a signal, this also ends the browser's other processes.
        let _ = self.pipe.get_mut().write_all(b"{\"id\":0,\"method\":\"Browser.close\"}\0");
        self.process.wait(Duration::from_secs(10));
    }
}
