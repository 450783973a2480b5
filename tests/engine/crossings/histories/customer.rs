//! The customer of each stack, who writes rows by real requests and expects to be served them again.

use std::net::{Ipv4Addr, SocketAddrV4};

use super::repository::Part;
use super::world::World;
use crate::crossings::generator::Checked;
use crate::support::{http, text};

/// The page of the stand-ins. `?ROW,FILE,…` adds a row to each file, unless it is empty, and lists them all.
pub const PAGE: &str = r#"#!/bin/sh
IFS=,; set -- $QUERY_STRING; row=$1; shift
printf 'Content-Type: text/plain\r\n\r\n'
for file; do [ -z "$row" ] || echo $row >>$file; busybox grep -H . $file; done
echo served
"#;

/// Where a row is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// A folder of the host that never moves.
    Data,
    /// The mount that commits move.
    Spool,
    /// The anonymous volume of `cache`.
    Cache,
    /// A file that leaves git and returns.
    LiveFile,
}

impl World {
    /// Writes a row to each place that takes one, and notes those that are confirmed.
    pub fn order(&mut self, index: usize) {
        let row = self.transcript.len().to_string();
        let mut places = self.places(index);
        // As long as git has the file, what a program writes there is a local edit.
        places.retain(|place| *place != Place::LiveFile || self.has_own_live_file(index));
        let answer = self.request(index, &row, &places);
        for place in places {
            if self.serves(&answer, index, place, &row) {
                self.known[index].rows.push((place, row.clone()));
            }
        }
    }

    /// Checks that the running `app` of a stack answers, and has all rows.
    pub fn check_rows(&self, index: usize) -> Checked {
        let places = self.places(index);
        let answer = self.request(index, "", &places);
        self.check(answer.contains("served"), "a running stack must answer")?;
        for (place, row) in self.known[index].rows.iter().filter(|(it, _)| places.contains(it)) {
            let promise = match place {
                Place::Data => "a confirmed row must be served",
                Place::Spool => "a moved mount must leave only those rows that a person gave up",
                Place::Cache => "the rows of an anonymous volume must be served",
                Place::LiveFile => "the rows of a file that has left git must be served",
            };
            self.check(self.serves(&answer, index, *place, row), promise)?;
        }
        Ok(())
    }

    /// Stops expecting the rows of a place.
    pub fn give_up(&mut self, index: usize, place: Place) {
        self.known[index].rows.retain(|(it, _)| *it != place);
    }

    /// The places that the running version of a stack uses.
    fn places(&self, index: usize) -> Vec<Place> {
        let (stack, Some(app)) = (&self.git.stacks[index], self.app(index)) else {
            return Vec::new();
        };
        let mut places = vec![Place::Data, Place::Spool];
        if stack.has(Part::AnonymousVolume) && app.settings.has_cache {
            places.push(Place::Cache);
        }
        places.extend(stack.has(Part::LiveFile).then_some(Place::LiveFile));
        places
    }

    fn serves(&self, answer: &str, index: usize, place: Place, row: &str) -> bool {
        answer.contains(&format!("{}:{row}\n", self.file_of(index, place)))
    }

    /// The two spools have files of different names, so that neither looks like a copy of the other.
    fn file_of(&self, index: usize, place: Place) -> String {
        match place {
            Place::Data => "/data/rows".to_owned(),
            Place::Spool => format!("/spool/rows-{}", self.spool(index).unwrap_or_default()),
            Place::Cache => "/cache/rows".to_owned(),
            Place::LiveFile => "/live/rows".to_owned(),
        }
    }

    /// Asks each container for its places: at its published port, or else from within.
    fn request(&self, index: usize, row: &str, places: &[Place]) -> String {
        let mut answers = String::new();
        for name in ["app", "cache"] {
            let own = places.iter().filter(|it| (**it == Place::Cache) == (name == "cache"));
            let files = Vec::from_iter(own.map(|place| self.file_of(index, *place)));
            let Some(container) = self.container(index, name).filter(|_| !files.is_empty()) else {
                continue;
            };
            let path = format!("/cgi-bin/rows?{row},{}", files.join(","));
            let port = container["NetworkSettings"]["Ports"]["80/tcp"][0]["HostPort"].as_str();
            answers += &match port.and_then(|port| port.parse().ok()) {
                Some(port) => {
                    let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
                    let request = format!("GET {path} HTTP/1.0\r\n\r\n");
                    http::Answer::exchange(http::connect(address), &request).body
                }
                None => {
                    let (id, url) = (text(container, "/Id"), format!("http://127.0.0.1{path}"));
                    self.sandbox.try_docker(["exec", id, "busybox", "wget", "-qO-", &url]).stdout
                }
            };
        }
        answers
    }
}
