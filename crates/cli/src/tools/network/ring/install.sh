#!/bin/sh
# Makes this machine a member of the ring, and removes the secrets from this copy of the folder. Run it as root.
# With --update, it also replaces the files of a member, restarts it, and waits until the ring can bear a failure.
set -eu
cd "$(dirname "$0")"
program=/usr/local/bin/rs2p
key=/etc/rs2p/network.key
fail() {
    echo "error: $1" >&2
    exit 1
}
# The arguments are a mode, a file and a directory.
put() {
    if cmp -s "$2" "$3/$2"; then return; fi
    [ ! -e "$3/$2" ] || echo "replacing $3/$2, and keeping the former one as $2~"
    install -D -b -m "$1" -t "$3" "$2"
}
put_all() {
    put 755 rs2p /usr/local/bin
    put 644 rs2p.service /etc/systemd/system
    put 644 ring.conf /etc/systemd/system/rs2p.service.d
    # The key comes last, so a machine that has it has all files.
    for file in http.token tls.crt tls.key network.key; do put 600 $file /etc/rs2p; done
}

case "$*" in "" | --update) ;; *) fail "the only option is --update" ;; esac
[ -f network.key ] || fail "this folder has been installed already: copy it to this machine again"
for file in rs2p.service ring.conf http.token tls.crt tls.key; do
    [ -f $file ] || fail "$file is missing: copy the whole folder to this machine"
done
./rs2p --version || fail "this folder needs a build of the program rs2p that runs on this machine"
case "$(./rs2p --version)" in
"rs2p 0.1."*) fail "the program rs2p in this folder is older than its settings: replace it" ;;
esac
if [ ! -e "$key" ]; then
    put_all
elif [ "$(grep '^admin ' network.key)" != "$(grep '^admin ' "$key")" ]; then
    fail "this machine belongs to another network, whose key is in $key"
elif [ $# = 1 ]; then
    { "$program" --version || true; ./rs2p --version; } | sort -C -V ||
        fail "this machine has a newer program than this folder: put that one into the folder"
    put_all
elif systemctl is-enabled --quiet rs2p || ! cmp -s network.key "$key"; then
    # An outdated folder would bring back the tokens, certificate and settings that were replaced since.
    fail "this machine is a member already. To give it the files of this folder, add --update, or replace single files, and run: systemctl restart rs2p"
fi
if [ $# = 1 ]; then
    systemctl daemon-reload
    systemctl stop rs2p
fi
systemctl enable --now --no-block rs2p
# The original folder has the only key.
[ -L ../network.key ] || rm network.key http.token tls.key
if [ $# = 1 ]; then
    unset RS2P_NODE
    "$program" health --safe --wait 1m ||
        fail "the files are installed, but the ring cannot spare the next machine yet. To wait for that, run: sudo rs2p health --safe --wait 10m"
fi
