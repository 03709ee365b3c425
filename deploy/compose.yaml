# Three nodes on one machine. See docs/operations/deploy.md.
#
#   export LEDGERKV_SECRET=$(ledgerkv secret)
#   docker compose --file deploy/compose.yaml up --detach
#   ledgerkv status --endpoints 127.0.0.1:7411,127.0.0.1:7421,127.0.0.1:7431
name: ledgerkv

# Each service has its own tag, because concurrent builds of one tag can fail. They share their layers.
x-node: &node
  build: {context: .., dockerfile: packaging/Dockerfile}
  pull_policy: build
  entrypoint:
    - /ledgerkv
    - server
    - --dir=/data/node
    - --peers=n1=n1:7412,n2=n2:7412,n3=n3:7412
    - --clients=n1=n1:7411,n2=n2:7411,n3=n3:7411
    - --rejoin
    - --client=0.0.0.0:7411
    - --peer=0.0.0.0:7412
    - --admin=0.0.0.0:7413
  environment:
    LEDGERKV_SECRET: ${LEDGERKV_SECRET:?set it to the output of "ledgerkv secret"}
    LEDGERKV_METRICS_TOKEN:  # for Prometheus; passed on if it is set
  restart: unless-stopped
  stop_grace_period: 15m  # to copy 4 GiB of stores, and for a last backup
  read_only: true
  cap_drop: [ALL]

services:
  n1:
    <<: *node
    image: ledgerkv:local
    command: [--id=n1]
    ports: ["127.0.0.1:7411:7411", "127.0.0.1:7413:7413"]
    volumes: ["n1:/data", /tmp]
  n2:
    <<: *node
    image: ledgerkv:local-n2
    command: [--id=n2]
    ports: ["127.0.0.1:7421:7411", "127.0.0.1:7423:7413"]
    volumes: ["n2:/data", /tmp]
  n3:
    <<: *node
    image: ledgerkv:local-n3
    command: [--id=n3]
    ports: ["127.0.0.1:7431:7411", "127.0.0.1:7433:7413"]
    volumes: ["n3:/data", /tmp]

volumes: {n1: {}, n2: {}, n3: {}}
