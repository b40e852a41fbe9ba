#!/bin/sh
# Makes this machine a member of the ring, and removes the secrets from this folder. Run it as root.
set -eu
cd "$(dirname "$0")"
fail() {
    echo "error: $1" >&2
    exit 1
}

[ -f network.key ] || fail "this folder has been installed already: copy it here again"
./rs2p --version || fail "this folder needs a build of the program rs2p that runs on this machine"
if [ -e /etc/rs2p/network.key ] && ! cmp -s network.key /etc/rs2p/network.key; then
    fail "this machine has another key in /etc/rs2p/network.key: use the folder of that ring, or move the file away"
fi

install rs2p /usr/local/bin/
install -D -m 600 -t /etc/rs2p network.key http.token tls.crt tls.key
install -m 644 rs2p.service /etc/systemd/system/
install -D -m 644 -t /etc/systemd/system/rs2p.service.d ring.conf
systemctl enable --now --no-block rs2p
rm network.key http.token tls.key
