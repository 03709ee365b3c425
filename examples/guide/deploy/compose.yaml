name: orders
services:
  orders:
    image: REGISTRY/orders:VERSION
    deploy: {replicas: 3}
    environment:
      ORDERS_SEEDS: orders:7412
      ORDERS_DIR: /data/store
      ORDERS_ARCHIVE: /archive/orders
      ORDERS_SECRET: ${ORDERS_SECRET:?}
    volumes: [/data, orders-archive:/archive]
    ports: ["127.0.0.1::8080"]
    restart: unless-stopped
    stop_grace_period: 15m  # to copy 4 GiB of stores, and for a last backup
volumes:
  orders-archive: {external: true}  # so that "down --volumes" keeps it
