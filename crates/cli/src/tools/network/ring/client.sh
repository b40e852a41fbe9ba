# Lets the program and the clients reach the ring. In this folder, run: . ./client.sh
[ -f ./tls.crt ] || { echo "error: change to the folder of client.sh first" >&2; return 1; }
export RS2P_NODE='https://10.0.0.11:4480,https://10.0.0.12:4480,https://10.0.0.13:4480'
export RS2P_TOKEN_FILE="$PWD/http.token" RS2P_CA="$PWD/tls.crt"
