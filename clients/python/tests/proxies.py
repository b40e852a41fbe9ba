"""One URL for several members: HAProxy, which probes them, and Apache, with WebSocket only."""

import shutil
import subprocess
from pathlib import Path

PORT = 8080


def haproxy(members, cert):
    servers = "".join(f"server m{number} {it}\n" for number, it in enumerate(members))
    Path("haproxy.cfg").write_text(f"""
        global
        maxconn 200
        listen ring
        mode http
        bind 127.0.0.1:{PORT}
        timeout connect 5s
        timeout client 1m
        timeout server 1m
        option redispatch 1
        option httpchk GET /readyz
        default-server check ssl ca-file {cert}
        {servers}""")
    return subprocess.Popen(["haproxy", "-q", "-f", "haproxy.cfg"])


def apache2(members, cert):
    folder = Path(shutil.which("apache2")).parents[1] / "lib/apache2/modules"
    modules = [
        "mpm_event",
        "authz_core",
        "ssl",
        "slotmem_shm",
        "proxy",
        "proxy_http",
        "proxy_balancer",
        "lbmethod_byrequests",
    ]
    loads = "".join(f"LoadModule {it}_module {folder}/mod_{it}.so\n" for it in modules)
    servers = "".join(f"BalancerMember https://{it} upgrade=websocket retry=1\n" for it in members)
    Path("apache.conf").write_text(f"""
        {loads}
        ServerName localhost
        Listen 127.0.0.1:{PORT}
        DefaultRuntimeDir .
        PidFile apache.pid
        ErrorLog apache.log
        SSLProxyEngine on
        SSLProxyVerify require
        SSLProxyCheckPeerName off
        SSLProxyCACertificateFile {cert}
        <Proxy balancer://ring>
        {servers}
        </Proxy>
        ProxyPass / balancer://ring/
        """)
    # As root, it would switch to a user that this namespace lacks.
    command = ["unshare", "--map-user=1000", "apache2", "-DFOREGROUND"]
    return subprocess.Popen(
        [*command, "-d", Path.cwd(), "-f", "apache.conf"], start_new_session=True
    )
