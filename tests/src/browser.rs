//! A real browser, without a window: Chromium, driven by WebDriver.

use std::io;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::needs::Need;
use crate::node::WAIT_TIMEOUT;
use crate::node::output::Output;
use crate::node::process::dying_with_the_test;
use crate::wait::within;
use crate::wire::http;

/// Time between two looks at a page.
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// The field in which WebDriver names an element.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// A browser with one page.
pub struct Browser {
    driver: Child,
    port: u16,
    session: String,
}

impl Browser {
    /// Opens a page in a window of this size.
    pub fn open(url: &str, (width, height): (u32, u32)) -> Browser {
        Need::Chromium.require();
        // With port 0 it takes one that is free for IPv6, and ends if a connection has that one for IPv4.
        let mut driver = dying_with_the_test("chromedriver")
            .arg(format!("--port={}", crate::node::ports::free_port()))
            .stdout(Stdio::piped())
            .spawn()
            .expect("chromedriver starts; `cargo xtask test` installs it");
        let output = Output::default();
        output.follow(driver.stdout.take().expect("stdout is piped"));
        let port = |line: &str| {
            let (_, port) = line.rsplit_once("started successfully on port ")?;
            port.trim_end_matches('.').parse().ok()
        };
        let (_, port) = output.wait(0, WAIT_TIMEOUT, port).expect("chromedriver names its port");
        let mut browser = Browser { driver, port, session: String::new() };
        let size = format!("--window-size={width},{height}");
        let arguments = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", &size];
        let wanted = json!({"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": arguments}}}});
        let made = browser.ask("POST", "/session", &wanted);
        browser.session =
            made["sessionId"].as_str().unwrap_or_else(|| panic!("no browser: {made}")).to_owned();
        browser.ask("POST", &browser.path("url"), &json!({"url": url}));
        browser
    }

    /// Waits until the page shows this text, and returns how long that took.
    pub fn wait_for(&self, text: &str) -> Duration {
        self.wait(&format!("the page shows {text:?}"), || self.text().contains(text))
    }

    /// Waits until an expression of JavaScript is true.
    pub fn wait_until(&self, condition: &str) {
        self.wait(&format!("{condition} is true"), || self.run(&format!("return {condition}")) == true);
    }

    /// Clicks the first element that matches a selector of CSS, as soon as a user could.
    pub fn click(&self, selector: &str) {
        self.act(selector, "click", &json!({}));
    }

    /// Types into the first element that matches a selector of CSS. A line feed is the key Enter.
    pub fn type_into(&self, selector: &str, text: &str) {
        self.act(selector, "value", &json!({"text": text}));
    }

    /// What the browser has complained of: errors of scripts, and breaches of the content security policy. Failed requests are
    /// left out.
    pub fn complaints(&self) -> Vec<Value> {
        let log = self.ask("POST", &self.path("se/log"), &json!({"type": "browser"}));
        let entries = log.as_array().unwrap_or_else(|| panic!("no log: {log}")).iter();
        entries.filter(|entry| entry["source"] != "network").cloned().collect()
    }

    fn act(&self, selector: &str, action: &str, body: &Value) {
        self.wait(&format!("{selector} can be used"), || {
            let found =
                self.ask("POST", &self.path("element"), &json!({"using": "css selector", "value": selector}));
            let path = |id| self.path(&format!("element/{id}/{action}"));
            found[ELEMENT].as_str().is_some_and(|id| self.ask("POST", &path(id), body).is_null())
        });
    }

    fn wait(&self, what: &str, is_done: impl Fn() -> bool) -> Duration {
        let began = Instant::now();
        within(WAIT_TIMEOUT).every(LOOK_AGAIN).until_ok(what, || {
            is_done().then(|| began.elapsed()).ok_or_else(|| format!("The page shows:\n{}", self.text()))
        })
    }

    /// All text that the page shows.
    pub fn text(&self) -> String {
        self.run("return document.body.innerText").as_str().unwrap_or_default().to_owned()
    }

    /// Runs a script in the page, and returns its result.
    pub fn run(&self, script: &str) -> Value {
        self.ask("POST", &self.path("execute/sync"), &json!({"script": script, "args": []}))
    }

    fn path(&self, what: &str) -> String {
        format!("/session/{}/{what}", self.session)
    }

    fn ask(&self, method: &str, path: &str, body: &Value) -> Value {
        let answer = self.exchange(method, path, body).expect("chromedriver answers");
        answer["value"].clone()
    }

    fn exchange(&self, method: &str, path: &str, body: &Value) -> io::Result<Value> {
        http::call_by_length(&format!("127.0.0.1:{}", self.port), method, path, body)
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // This ends the browser. Its driver ends with the signal.
        let _ = self.exchange("DELETE", &format!("/session/{}", self.session), &Value::Null);
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
