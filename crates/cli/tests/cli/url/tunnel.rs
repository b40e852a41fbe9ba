//! The stream of bytes within a WebSocket at `/v1/control`.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::TcpStream;

use rs2p_testkit::Http;
use tungstenite::client::ClientRequestBuilder;
use tungstenite::{Error, Message, WebSocket};

pub(crate) struct Tunnel {
    socket: WebSocket<TcpStream>,
    received: VecDeque<u8>,
}

impl Tunnel {
    pub(crate) fn open(http: &Http) -> Self {
        let uri = format!("ws://{}/v1/control", http.address).parse().unwrap();
        let request = ClientRequestBuilder::new(uri)
            .with_header("Authorization", format!("Bearer {}", http.token));
        let (socket, _) = tungstenite::client(request, http.connect()).unwrap();
        Self { socket, received: VecDeque::new() }
    }

    /// Sends nothing more, not even a close frame.
    #[cfg(unix)]
    pub(crate) fn end_input(&self) {
        self.socket.get_ref().shutdown(std::net::Shutdown::Write).unwrap();
    }
}

impl Read for Tunnel {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.received.is_empty() {
            match self.socket.read() {
                Ok(Message::Binary(bytes)) => self.received.extend(&bytes[..]),
                Ok(Message::Close(_)) | Err(Error::ConnectionClosed | Error::AlreadyClosed) => {
                    break;
                }
                Ok(_) => {}
                Err(error) => return Err(io::Error::other(error)),
            }
        }
        self.received.read(buffer)
    }
}

impl Write for Tunnel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.send(Message::binary(bytes.to_vec())).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
