//! A real browser with the screen of a phone, driven by its debugging protocol.
//!
//! Chromium gives up its requests when an interface comes or goes, as those of other tests do. So it
//! has a network of its own, in which every name leads to one port that is relayed to the proxy.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddrV4, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;
use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::{Value, json};

use crate::support::{Sandbox, text, wait_for};

pub struct Browser {
    child: Child,
    answers: BufReader<ChildStdout>,
    session: Value,
    last_id: u64,
    /// The events so far.
    pub events: Vec<Value>,
}

impl Browser {
    /// Starts one for which every name with `https` is the `proxy`.
    pub fn start(sandbox: &Sandbox, proxy: SocketAddrV4) -> Browser {
        let script = r#"ip link set lo up; exec chromium-headless-shell "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#;
        let mut command = Command::new("unshare");
        command.args([
            "--net",
            "sh",
            "-ec",
            script,
            "-",
            "--remote-debugging-pipe",
            "--no-sandbox",
        ]);
        command.args([
            "--no-proxy-server",
            "--ignore-certificate-errors",
            "--host-resolver-rules=MAP * 127.0.0.1",
        ]);
        command.env("HOME", sandbox.root()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("a browser");
        let answers = BufReader::new(child.stdout.take().expect("its output"));
        let mut browser =
            Browser { child, answers, session: Value::Null, last_id: 0, events: Vec::new() };
        let tab = browser.call("Target.createTarget", json!({ "url": "about:blank" }));
        relay(browser.child.id(), proxy);
        let attach = json!({ "targetId": tab["targetId"], "flatten": true });
        browser.session = browser.call("Target.attachToTarget", attach)["sessionId"].take();
        for part in ["Log", "Runtime", "Network"] {
            browser.call(&format!("{part}.enable"), json!({}));
        }
        browser.resize(390, 800);
        browser
    }

    pub fn resize(&mut self, width: u32, height: u32) {
        let screen =
            json!({ "width": width, "height": height, "deviceScaleFactor": 0, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", screen);
    }

    pub fn prefer(&mut self, scheme: &str) {
        let features = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        self.call("Emulation.setEmulatedMedia", json!({ "features": features }));
    }

    /// Returns the result of a method, or null if it has failed.
    pub fn call(&mut self, method: &str, params: Value) -> Value {
        self.last_id += 1;
        let mut request = json!({ "id": self.last_id, "method": method, "params": params });
        if !self.session.is_null() {
            request["sessionId"] = self.session.clone();
        }
        write!(self.child.stdin.as_mut().expect("its input"), "{request}\0").expect("a browser");
        loop {
            let mut bytes = Vec::new();
            self.answers.read_until(0, &mut bytes).expect("an answer");
            assert_eq!(bytes.pop(), Some(0), "the browser has ended");
            let mut message: Value = serde_json::from_slice(&bytes).expect("JSON");
            if message["id"] == self.last_id {
                return message["result"].take();
            }
            self.events.push(message);
        }
    }

    /// The value of a script; null while a page loads.
    pub fn eval(&mut self, script: &str) -> Value {
        let params = json!({ "expression": script, "returnByValue": true, "awaitPromise": true });
        self.call("Runtime.evaluate", params)["result"]["value"].clone()
    }

    pub fn open(&mut self, url: &str) {
        self.call("Page.navigate", json!({ "url": url }));
    }

    /// Waits until a person can read these `words`, and returns all that can be read.
    #[track_caller]
    pub fn shows(&mut self, words: &str) -> String {
        let began = Instant::now();
        wait_for(words, 180, || {
            let all = self.eval("document.body.innerText").as_str().unwrap_or_default().to_owned();
            assert!(began.elapsed().as_secs() < 120, "no {words} in:\n{all}");
            all.contains(words).then_some(all)
        })
    }

    /// Taps the first link, button or summary that has this `label` and is not hidden.
    #[track_caller]
    pub fn tap(&mut self, label: &str) {
        let script = format!(
            "{{ const it = [...document.querySelectorAll('a, button, summary')]
                .find(it => it.textContent == {} && it.checkVisibility());
               it.scrollIntoView({{ block: 'center' }});
               const box = it.getBoundingClientRect(), x = box.x + box.width / 2, y = box.y + box.height / 2;
               it.contains(document.elementFromPoint(x, y)) ? [x, y] : null }}",
            json!(label)
        );
        let at = wait_for(label, 180, || Some(self.eval(&script)).filter(Value::is_array));
        for kind in ["mousePressed", "mouseReleased"] {
            let event =
                json!({ "type": kind, "x": at[0], "y": at[1], "button": "left", "clickCount": 1 });
            self.call("Input.dispatchMouseEvent", event);
        }
    }

    /// Presses `Tab` or `Enter`.
    pub fn key(&mut self, key: &str) {
        let (code, text) = if key == "Tab" { (9, "") } else { (13, "\r") };
        for kind in ["keyDown", "keyUp"] {
            let event =
                json!({ "type": kind, "key": key, "windowsVirtualKeyCode": code, "text": text });
            self.call("Input.dispatchKeyEvent", event);
        }
    }

    /// Presses `Tab` until the element with this `label` has the focus.
    #[track_caller]
    pub fn tab_to(&mut self, label: &str) {
        wait_for(label, 60, || {
            self.key("Tab");
            (self.eval("document.activeElement.textContent") == label).then_some(())
        });
    }

    /// Fills the login in by keyboard.
    #[track_caller]
    pub fn log_in(&mut self, name: &str, password: &str) {
        let is_ready = "document.activeElement.name == 'name' && !document.activeElement.value";
        wait_for("the login", 120, || (self.eval(is_ready) == true).then_some(()));
        for (text, key) in [(name, "Tab"), (password, "Enter")] {
            self.call("Input.insertText", json!({ "text": text }));
            self.key(key);
        }
    }

    /// Checks that nothing sticks out of the window. `SCREENSHOTS=DIR` keeps a picture.
    #[track_caller]
    pub fn fits(&mut self, moment: &str) {
        let too_wide = "[...document.querySelectorAll('body *')].filter(it => it.checkVisibility()
            && it.getBoundingClientRect().right > innerWidth).map(it => it.outerHTML)";
        assert_eq!(self.eval(too_wide), json!([]));
        let Some(folder) = std::env::var_os("SCREENSHOTS") else { return };
        let size = self.eval("[innerWidth, document.documentElement.scrollHeight]");
        let clip = json!({ "x": 0, "y": 0, "width": size[0], "height": size[1], "scale": 1 });
        let shot = self
            .call("Page.captureScreenshot", json!({ "captureBeyondViewport": true, "clip": clip }));
        let picture = STANDARD.decode(text(&shot, "/data")).expect("a picture");
        std::fs::write(Path::new(&folder).join(format!("{moment}.png")), picture).expect("a file");
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // It ends with its input.
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}

/// Relays port 443 in the network of a process to the `proxy`, until the tests end.
fn relay(pid: u32, proxy: SocketAddrV4) {
    let network = File::open(format!("/proc/{pid}/ns/net")).expect("its network");
    let inside = thread::spawn(move || {
        move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network)).expect("root");
        TcpListener::bind("127.0.0.1:443").expect("the port")
    });
    let listener = inside.join().expect("a listener");
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(proxy) else { continue };
            for (from, to) in [(&near, &far), (&far, &near)] {
                let [mut from, mut to] = [from, to].map(|it| it.try_clone().expect("a handle"));
                thread::spawn(move || {
                    let _ = io::copy(&mut from, &mut to);
                    let _ = to.shutdown(Shutdown::Write);
                });
            }
        }
    });
}
