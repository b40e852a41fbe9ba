"""A tab of Chromium with the client for browsers.

This speaks Chromium's own protocol, because Playwright turns off the throttling of hidden tabs.
"""

from __future__ import annotations

import functools
import http.server
import json
import os
import subprocess
import threading
from pathlib import Path
from typing import Any

from support import ROOT, until

PORT = 8100
ORIGIN = f"http://localhost:{PORT}"
FLAGS = [
    *["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync"],
    *["--disable-background-networking", "--disable-component-update"],
    *["--ignore-certificate-errors", "--remote-debugging-pipe"],
    # By default, a tab has to be hidden for five minutes.
    "--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/1",
]


class Tab:
    """In its page, `rs2p` is the module `rs2p/browser`."""

    def __init__(self, folder: Path) -> None:
        serve_client(folder / "site")
        command = [os.environ.get("CHROMIUM", "chromium"), *FLAGS, f"--user-data-dir={folder}/tab"]
        command += ["--no-sandbox"] if os.geteuid() == 0 else []
        # The browser reads descriptor 3, and writes 4.
        shell = ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh"]
        self.browser = subprocess.Popen(
            [*shell, *command, "about:blank"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        self.number, self.session = 0, {}
        target = self.ask("Target.createTarget", url=ORIGIN)["targetId"]
        attached = self.ask("Target.attachToTarget", targetId=target, flatten=True)
        self.session = {"sessionId": attached["sessionId"]}
        until(lambda: self.run("return 'rs2p' in globalThis"))

    def run(self, body: str) -> Any:
        """The result of an asynchronous function with this body."""
        code = f"(async () => {{ {body} }})()"
        answer = self.ask(
            "Runtime.evaluate", expression=code, awaitPromise=True, returnByValue=True
        )
        assert "exceptionDetails" not in answer, answer
        return answer["result"].get("value")

    def hide(self) -> None:
        """Returns when the browser delays the chained timers of this tab."""
        self.run("globalThis.ticked = Date.now(); setInterval(() => (ticked = Date.now()), 100)")
        other = self.ask("Target.createTarget", url="about:blank")["targetId"]
        self.ask("Target.activateTarget", targetId=other)
        until(lambda: self.run("return document.hidden && Date.now() - ticked > 5000"))

    def ask(self, method: str, **params: Any) -> Any:
        self.number += 1
        session = {} if method.startswith("Target.") else self.session
        request = {"id": self.number, "method": method, "params": params, **session}
        self.browser.stdin.write(json.dumps(request).encode() + b"\0")
        self.browser.stdin.flush()
        while True:
            message = bytearray()
            while (byte := self.browser.stdout.read(1)) != b"\0":
                assert byte, "Chromium has ended"
                message += byte
            if (answer := json.loads(message)).get("id") == self.number:
                assert "error" not in answer, answer
                return answer["result"]


def serve_client(folder: Path) -> None:
    client = ROOT / "clients/node"
    bundle = [
        client / "src/browser/index.js",
        "--bundle",
        "--global-name=rs2p",
        "--log-level=error",
    ]
    esbuild = client / "node_modules/.bin/esbuild"
    subprocess.run([esbuild, *bundle, f"--outfile={folder}/rs2p.js"], check=True)
    (folder / "index.html").write_text('<!doctype html><script src="rs2p.js"></script>')
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=folder)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", PORT), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
