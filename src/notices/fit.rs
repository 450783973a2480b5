//! Fits a text into the limit of a receiver. The least important pieces are shortened first, so the
//! advice survives wherever it is in the text.

/// The part that a piece plays in a notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Output of a program.
    Quotation,
    /// The commit, the images and the like.
    Detail,
    Message,
    /// The title, what runs now, and the words of a template.
    Frame,
    InlineAdvice,
    Advice,
    /// The label of the advice, and what it has in backquotes.
    Command,
}

/// The cuts in their order, each with the percentage of the limit that its role keeps at least. A
/// `Command` is never cut here, and the reader still learns what the notice is about.
const CUTS: [(Role, usize); 8] = [
    (Role::Quotation, 30),
    (Role::Detail, 0),
    (Role::Message, 20),
    (Role::Quotation, 0),
    (Role::Message, 5),
    (Role::Frame, 10),
    (Role::InlineAdvice, 10),
    (Role::Advice, 10),
];

const ELLIPSIS: &str = "…";

/// A stretch of text. It is truncated at its end, so a line break goes at the start of the next piece.
pub(super) struct Piece {
    pub role: Role,
    pub text: String,
}

impl Piece {
    pub fn new(role: Role, text: impl Into<String>) -> Piece {
        Piece { role, text: text.into() }
    }

    fn shorten(&mut self, bytes_max: usize) {
        if self.text.len() <= bytes_max {
            return;
        }
        if bytes_max <= ELLIPSIS.len() {
            return self.text.clear();
        }
        // One byte is left to close a code span, which would swallow the text up to the next command.
        self.text = cut(&self.text, bytes_max - 1);
        if !self.text.matches('`').count().is_multiple_of(2) {
            self.text.push('`');
        }
    }
}

/// Joins the pieces into at most `bytes_max`.
pub(super) fn fit(mut pieces: Vec<Piece>, bytes_max: usize) -> String {
    for (role, percent) in CUTS {
        let (own, others): (Vec<_>, Vec<_>) = pieces.iter_mut().partition(|it| it.role == role);
        let taken = others.iter().map(|piece| piece.text.len()).sum();
        let free = bytes_max.saturating_sub(taken);
        shorten_evenly(own, free.max(bytes_max * percent / 100));
    }
    cut(&join(pieces), bytes_max)
}

/// Joins the pieces as they are.
pub(super) fn join(pieces: Vec<Piece>) -> String {
    pieces.into_iter().map(|piece| piece.text).collect()
}

/// Shares out some bytes evenly. What a short piece does not need goes to the longer ones.
fn shorten_evenly(mut pieces: Vec<&mut Piece>, mut bytes: usize) {
    pieces.sort_by_key(|piece| piece.text.len());
    let count = pieces.len();
    for (index, piece) in pieces.into_iter().enumerate() {
        piece.shorten(bytes / (count - index));
        bytes -= piece.text.len();
    }
}

/// Cuts a text to `bytes_max`, which meets a limit in characters or UTF-16 units as well.
pub(super) fn cut(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let room = bytes_max.saturating_sub(ELLIPSIS.len());
    format!("{}{ELLIPSIS}", &text[..text.floor_char_boundary(room)])
}
