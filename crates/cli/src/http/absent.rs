//! What stands for the HTTP interface in a build without the feature `http`.

use std::io;
use std::sync::Arc;

use crate::control::Access;
use crate::failure::Failure;
use crate::home::Home;
use crate::session::{Host, HttpAccess};
use crate::settings::HttpOptions;

pub(crate) async fn connect(_: &str, _: &Access) -> Result<tokio::io::Empty, Failure> {
    Err(Failure::Usage(format!("a URL {NEEDS}")))
}

pub(crate) fn new_token() -> io::Result<String> {
    Err(io::Error::other(format!("the demo {NEEDS}")))
}

pub(crate) enum Listener {}

pub(crate) enum Server {}

impl Listener {
    pub(crate) async fn bind(options: &HttpOptions, _: &Home) -> Result<Option<Self>, Failure> {
        options.http.as_ref().map_or(Ok(None), |_| Err(Failure::Usage(format!("--http {NEEDS}"))))
    }

    pub(crate) fn access(&self) -> HttpAccess {
        match *self {}
    }

    pub(crate) fn serve(self, _: Arc<Host>) -> Server {
        match self {}
    }
}

impl Server {
    pub(crate) async fn drain(&self) {
        match *self {}
    }

    pub(crate) async fn stop(self) {
        match self {}
    }
}

const NEEDS: &str = "needs a build of rs2p with the feature `http`, which is a default one";
