//! The witness of a cell. It is a named pipe, because renew takes any writable mount for data.

use std::cell::RefCell;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;

/// The line up to which the pipe is read, so that no read has to wait.
const MARK: &str = "-";

pub struct Ledger {
    pipe: RefCell<BufReader<File>>,
    text: RefCell<String>,
}

impl Ledger {
    pub fn open(path: &Path) -> Ledger {
        let pipe = File::options().read(true).write(true).open(path).expect("the pipe");
        Ledger { pipe: RefCell::new(BufReader::new(pipe)), text: RefCell::default() }
    }

    /// All that the stand-in has noted so far.
    pub fn text(&self) -> String {
        let (mut pipe, mut text) = (self.pipe.borrow_mut(), self.text.borrow_mut());
        pipe.get_mut().write_all(format!("{MARK}\n").as_bytes()).expect("room in the pipe");
        let lines = (&mut *pipe).lines().map(|line| line.expect("a line"));
        text.extend(lines.take_while(|line| line != MARK).map(|line| line + "\n"));
        text.clone()
    }
}
