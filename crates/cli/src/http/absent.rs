//! What stands for the HTTP interface in a build without the feature `http`.

use std::sync::Arc;

use crate::failure::Failure;
use crate::home::Home;
use crate::session::{Host, HttpAccess};
use crate::settings::HttpOptions;

pub(crate) enum Listener {}

pub(crate) enum Server {}

impl Listener {
    pub(crate) async fn bind(options: &HttpOptions, _: &Home) -> Result<Option<Self>, Failure> {
        let text = "--http needs a build of rs2p with the feature `http`, which is a default one";
        options.http.as_ref().map_or(Ok(None), |_| Err(Failure::Usage(text.to_owned())))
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
