//! A shared to-do list on a web page, served by a node of its network.
//!
//! Run `cargo xtask web` once, then `cargo run -p rs2p-web --example todo_page`, and open the address that it
//! prints in several browsers. With the address of a node of `cargo run --example todo` as argument, terminals
//! and pages share one list.
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::error::Error;
use std::net::SocketAddr;
use std::path::PathBuf;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Path, Request, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{any, get};
use hyper_util::rt::TokioIo;
use rs2p_base::Endpoint;
use rs2p_net::{Connection, WebOrigin};
use rs2p_sync::SyncSocket;
use tokio::net::TcpListener;
use tungstenite::handshake::server::create_response_with_body;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let seed: Option<Endpoint> = std::env::args().nth(1).map(|it| it.parse()).transpose()?;
    let list = SyncSocket::builder().subnet("todo").leasing(false).seeds(seed).start().await?;
    let listener = TcpListener::bind("127.0.0.1:8080").await?;
    println!("open http://{}", listener.local_addr()?);
    serve(listener, list, include_str!("todo_page.html")).await
}

// ANCHOR: axum
/// Serves a page, the module that `cargo xtask web` has built, and the network of a node.
pub(crate) async fn serve(
    listener: TcpListener,
    node: SyncSocket,
    page: &'static str,
) -> Result<(), Box<dyn Error>> {
    let router = Router::new()
        .route("/", get(async move || Html(page)))
        .route("/module/{name}", get(module))
        .route("/network", any(upgrade))
        .with_state(node);
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    Ok(axum::serve(listener, service).await?)
}

async fn upgrade(
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    State(node): State<SyncSocket>,
    request: Request,
) -> Response {
    // Pages from a loopback host pass. List the origin of your site here.
    let allowed: &[WebOrigin] = &[];
    for origin in request.headers().get_all(header::ORIGIN) {
        if let Err(foreign) = WebOrigin::check(origin.as_bytes(), allowed) {
            return (StatusCode::FORBIDDEN, foreign.to_string()).into_response();
        }
    }
    let Ok(response) = create_response_with_body(&request, Body::empty) else {
        return (StatusCode::BAD_REQUEST, "this is the address of a WebSocket").into_response();
    };
    // The node reads the frames itself, so that its limits cover them.
    tokio::spawn(async move {
        if let Ok(stream) = hyper::upgrade::on(request).await {
            node.mesh().accept(from, Connection::from_websocket(TokioIo::new(stream), from));
        }
    });
    response
}
// ANCHOR_END: axum

/// A file of the module.
async fn module(Path(name): Path<String>) -> Response {
    let kind = match &*name {
        "rs2p_web.js" => "text/javascript",
        "rs2p_web_bg.wasm" => "application/wasm",
        _ => return StatusCode::NOT_FOUND.into_response(),
    };
    let directory = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../target/web");
    match tokio::fs::read(directory.join(name)).await {
        Ok(file) => ([(header::CONTENT_TYPE, kind)], file).into_response(),
        Err(_) => (StatusCode::NOT_FOUND, "run `cargo xtask web` first").into_response(),
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;
    use tokio::net::TcpStream;
    use tokio_tungstenite::client_async;
    use tungstenite::ClientRequestBuilder;

    use super::*;

    #[tokio::test]
    async fn only_own_pages_reach_the_node() -> Result<(), Box<dyn Error>> {
        let node = SyncSocket::builder().start().await?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        tokio::spawn(async move { serve(listener, node, "").await.is_ok() });
        let request = ClientRequestBuilder::new(format!("ws://{address}/network").parse()?);
        let foreign = request.clone().with_header("Origin", "https://other.example");
        let refused = client_async(foreign, TcpStream::connect(address).await?).await;
        assert!(matches!(refused, Err(tungstenite::Error::Http(it)) if it.status() == 403));
        let own = request.with_header("Origin", format!("http://{address}"));
        let (mut socket, _) = client_async(own, TcpStream::connect(address).await?).await?;
        // The node introduces itself: a frame begins with its length.
        let first = socket.next().await.ok_or("it is open")??;
        assert_eq!(first.into_data()[..2], [0, 0]);
        Ok(())
    }
}
