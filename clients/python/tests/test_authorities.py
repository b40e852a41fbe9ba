"""The program and both clients accept the same certificates, and name the same cause."""

import os
import re
import socketserver
import ssl
import subprocess
import threading
from pathlib import Path

import pytest
from support import LIMIT, ROOT

import rs2p

JS_CLIENT = """
const [client, url] = process.argv.slice(1);
require(client).attach(url).then((it) => it.close(), (error) => console.error(error.message));
"""

AUTHORITY = "basicConstraints=critical,CA:TRUE\nkeyUsage=keyCertSign"
MEMBER = "basicConstraints=CA:FALSE\nsubjectAltName=IP:127.0.0.1"

#: The issuer, the days and the extensions of each certificate.
CERTIFICATES = {
    "root": ("root", 30, AUTHORITY),
    "issuing": ("root", 30, AUTHORITY),
    "member": ("issuing", 30, MEMBER),
    "nameless": ("issuing", 30, "basicConstraints=CA:FALSE"),
    "elsewhere": ("issuing", 30, "subjectAltName=DNS:other.test"),
    "client": ("issuing", 30, MEMBER + "\nextendedKeyUsage=clientAuth"),
    "expired": ("issuing", -1, MEMBER),
    "old-issuing": ("root", -1, AUTHORITY),
    "of-old-issuing": ("old-issuing", 30, MEMBER),
    "old-root": ("old-root", -1, AUTHORITY),
    "of-old-root": ("old-root", 30, MEMBER),
}

#: The curve and the hash of the authorities whose signatures the provider of rustls lacks.
SIGNERS = {
    f"{curve}-{digest}": (curve, digest)
    for curve, digests in [("P-256", [512]), ("P-384", [512]), ("P-521", [256, 384, 512])]
    for digest in digests
}
for signer in SIGNERS:
    CERTIFICATES |= {signer: (signer, 30, AUTHORITY), f"of-{signer}": (signer, 30, MEMBER)}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certificates")
    for name, (issuer, days, extensions) in CERTIFICATES.items():
        (folder / "extensions").write_text(extensions)
        (curve, _), (_, digest) = (SIGNERS.get(it, ("P-256", 256)) for it in (name, issuer))
        key = f"-newkey ec -pkeyopt ec_paramgen_curve:{curve} -nodes -keyout {name}.key"
        signer = f"-CA {issuer} -CAkey {issuer}.key" if issuer != name else f"-key {name}.key"
        signer += f" -sha{digest}"
        for line in [
            f"req -new {key} -subj /CN={name} -out request",
            f"x509 -req -in request {signer} -days {days} -extfile extensions -out {name}",
        ]:
            subprocess.run(["openssl", *line.split()], cwd=folder, check=True, capture_output=True)
    return folder


@pytest.fixture
def proxy(request):
    """Starts a server that only shakes hands, with a certificate that no node would load."""

    def serve(cert, key):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(cert, key)
        server = socketserver.TCPServer(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        request.addfinalizer(server.server_close)
        request.addfinalizer(server.shutdown)
        return f"https://127.0.0.1:{server.server_address[1]}"

    return serve


@pytest.mark.parametrize(
    ("chain", "trusted", "cause"),
    [
        ("member issuing", "root", None),
        ("member issuing", "issuing", None),
        ("member", "issuing", None),
        ("member issuing", "member", None),
        ("nameless", "nameless", None),
        ("member issuing", "old-root root", None),
        *((f"of-{signer}", signer, None) for signer in SIGNERS),
        ("member", "root", "append the intermediate certificates"),
        ("nameless", "issuing", "Use a name of its certificate"),
        ("elsewhere", "issuing", "Use a name of its certificate"),
        ("elsewhere", "elsewhere", "Use a name of its certificate"),
        ("client", "issuing", "extendedKeyUsage=serverAuth"),
        ("client", "client", "extendedKeyUsage=serverAuth"),
        ("expired issuing", "root", "has expired.*Renew the certificate of the node"),
        ("expired", "expired", "has expired.*Renew the certificate of the node"),
        ("of-old-issuing old-issuing", "root", "certificate of an authority"),
        ("of-old-root", "old-root root", "certificate of (an|its) authority"),
    ],
)
def test_all_clients_judge_a_chain_alike(start, proxy, token, home, folder, chain, trusted, cause):
    cert, ca = Path(home, "chain"), Path(home, "trusted")
    for path, names in [(cert, chain), (ca, trusted)]:
        path.write_text("".join((folder / name).read_text() for name in names.split()))
    key = folder / f"{chain.split()[0]}.key"
    options = {"http": "127.0.0.1:0", "http_token": token, "http_cert": cert, "http_key": key}
    if chain == "client":
        with pytest.raises(rs2p.Usage, match=cause):
            start(**options)
        url = proxy(cert, key)
    else:
        node = start(**options)
        url = node.status()["http"]

    def error_of(*command):
        env = {**os.environ, "RS2P_CA": str(ca), "RS2P_TOKEN_FILE": str(token)}
        return subprocess.run(command, env=env, capture_output=True, timeout=LIMIT).stderr.decode()

    errors = {
        "program": error_of(os.environ["RS2P_BIN"], "id", "--node", url),
        "Node.js": error_of("node", "-e", JS_CLIENT, ROOT / "clients/node", url),
        "Python": "",
    }
    try:
        rs2p.attach(url, token_file=token, ca=ca).close()
    except rs2p.Error as error:
        errors["Python"] = str(error)
    assert all(re.search(cause, it) if cause else not it for it in errors.values()), errors
