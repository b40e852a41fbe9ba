#!/bin/sh
# Makes this machine a member of the ring, and removes the secrets from this folder. Run it as root.
set -eu
cd "$(dirname "$0")"
fail() {
    echo "error: $1" >&2
    exit 1
}

[ -f network.key ] || fail "this folder has been installed already"
./rs2p --version || fail "this folder needs a build of the program rs2p that runs on this machine"
if [ ! -e /etc/rs2p/network.key ]; then
    install rs2p /usr/local/bin/
    install -m 644 rs2p.service /etc/systemd/system/
    install -D -m 644 -t /etc/systemd/system/rs2p.service.d ring.conf
    # The key comes last, so a machine that has it has all files.
    install -D -m 600 -t /etc/rs2p http.token tls.crt tls.key network.key
elif systemctl is-enabled --quiet rs2p || ! cmp -s network.key /etc/rs2p/network.key; then
    # A second installation would bring back the tokens, certificate and settings that were replaced since the first.
    fail "this machine has /etc/rs2p/network.key already. To change or upgrade its node, replace single files, and run: systemctl restart rs2p"
fi
systemctl enable --now --no-block rs2p
rm network.key http.token tls.key
