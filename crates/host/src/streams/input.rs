//! The lines that a session reads.

use std::sync::mpsc as blocking;

use tokio::sync::mpsc;

use crate::budget::Turn;

/// Something that was typed.
pub struct Typed {
    pub input: Input,
    /// Dropped once it has been dealt with; the editor waits for that before it reads on.
    pub done: Option<blocking::Sender<()>>,
    /// What a long line of another process holds until then.
    pub turn: Option<Turn>,
}

impl From<Input> for Typed {
    fn from(input: Input) -> Self {
        Self { input, done: None, turn: None }
    }
}

pub enum Input {
    /// A line, without its end.
    Line(String),
    /// A line that is none.
    Wrong(String),
    /// Ctrl-C on an empty line of the editor.
    Interrupt,
    /// There is no more.
    End,
}

/// What is typed, as it comes. After the end nothing comes, ever.
pub struct Inputs(mpsc::Receiver<Typed>);

impl Inputs {
    pub fn new(typed: mpsc::Receiver<Typed>) -> Self {
        Self(typed)
    }

    /// Cancel safe.
    pub async fn recv(&mut self) -> Typed {
        match self.0.recv().await {
            Some(typed) => typed,
            None => std::future::pending().await,
        }
    }
}
