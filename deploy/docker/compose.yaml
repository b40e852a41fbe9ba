# A replicated dictionary of three nodes. See docs/operations/service.md#containers.
name: rs2p

x-node: &node
  build:
    context: ../..
    dockerfile: deploy/docker/Dockerfile
  command: >-
    sync -q --name config --key /run/secrets/key
    --listen 0.0.0.0:4445 --connect one:4445,two:4445,three:4445
    --http 0.0.0.0:4480 --http-token /run/secrets/token
    --http-cert /run/secrets/tls.crt --http-key /run/secrets/tls.key
  secrets: [key, token, tls.crt, tls.key]
  restart: unless-stopped
  stop_grace_period: 1m
  read_only: true
  tmpfs: ["/run/rs2p:uid=900,gid=900,mode=0700"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  one:
    <<: *node
    volumes: ["one:/var/lib/rs2p"]
    ports: ["127.0.0.1:4480:4480"]
  two:
    <<: *node
    volumes: ["two:/var/lib/rs2p"]
  three:
    <<: *node
    volumes: ["three:/var/lib/rs2p"]

volumes:
  one:
  two:
  three:

# Compose mounts these with the owner and mode that they have here: give them to user 900.
secrets:
  key:
    file: ./network.key
  token:
    file: ./http.token
  tls.crt:
    file: ./tls.crt
  tls.key:
    file: ./tls.key
