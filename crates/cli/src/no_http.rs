//! What stands for the HTTP interface in a build without the feature `http`.

use std::io;
use std::sync::Arc;

use rs2p_base::net::WebOrigin;
use rs2p_control::connection::Dialer;
use rs2p_control::error::Error;
use rs2p_host::config::home::Home;
use rs2p_host::config::http::HttpOptions;
use rs2p_host::config::url::Access;
use rs2p_host::node::host::{Host, HttpAccess};

pub(crate) fn dialer(_: Access) -> Dialer {
    Arc::new(|_| Box::pin(async { Err(Error::usage(format!("a URL {NEEDS}"))) }))
}

pub(crate) fn new_token() -> io::Result<String> {
    Err(io::Error::other(format!("this command {NEEDS}")))
}

pub(crate) enum Listener {}

pub(crate) enum Server {}

impl Listener {
    pub(crate) async fn bind(options: &HttpOptions, _: &Home) -> Result<Option<Self>, Error> {
        options.http.as_ref().map_or(Ok(None), |_| Err(Error::usage(format!("--http {NEEDS}"))))
    }

    pub(crate) fn access(&self) -> HttpAccess {
        match *self {}
    }

    pub(crate) fn serve(self, _: Arc<Host>, _: &[WebOrigin]) -> Server {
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
