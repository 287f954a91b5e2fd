# Five nodes on one machine: docker compose -f examples/kv/deploy/docker-compose.yml up --build
# They serve clients on 127.0.0.1:8001 to 8005, the CLI's default addresses.
#
# The nodes found the cluster only if they all have the same --peers.
# Raft traffic is unencrypted and its port is not published. Use TLS between machines: see the README.

name: quorate-kv

x-node: &node
  image: quorate-kv
  restart: unless-stopped
  stop_grace_period: 15s
  networks: [nodes, clients]
  healthcheck:
    test:
      [
        'CMD',
        'node',
        '-e',
        "fetch('http://127.0.0.1:8000/ready').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))",
      ]
    interval: 5s
    timeout: 3s
    retries: 6

services:
  kv-1:
    <<: *node
    build:
      context: ../../..
      dockerfile: examples/kv/deploy/Dockerfile
    command: >-
      start --id 1 --peers 1=kv-1:9000,2=kv-2:9000,3=kv-3:9000,4=kv-4:9000,5=kv-5:9000
      --listen 0.0.0.0:9000 --insecure --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8001 --data /data
    ports: ['127.0.0.1:8001:8000']
    volumes: ['kv-1:/data']

  kv-2:
    <<: *node
    command: >-
      start --id 2 --peers 1=kv-1:9000,2=kv-2:9000,3=kv-3:9000,4=kv-4:9000,5=kv-5:9000
      --listen 0.0.0.0:9000 --insecure --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8002 --data /data
    ports: ['127.0.0.1:8002:8000']
    volumes: ['kv-2:/data']

  kv-3:
    <<: *node
    command: >-
      start --id 3 --peers 1=kv-1:9000,2=kv-2:9000,3=kv-3:9000,4=kv-4:9000,5=kv-5:9000
      --listen 0.0.0.0:9000 --insecure --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8003 --data /data
    ports: ['127.0.0.1:8003:8000']
    volumes: ['kv-3:/data']

  kv-4:
    <<: *node
    command: >-
      start --id 4 --peers 1=kv-1:9000,2=kv-2:9000,3=kv-3:9000,4=kv-4:9000,5=kv-5:9000
      --listen 0.0.0.0:9000 --insecure --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8004 --data /data
    ports: ['127.0.0.1:8004:8000']
    volumes: ['kv-4:/data']

  kv-5:
    <<: *node
    command: >-
      start --id 5 --peers 1=kv-1:9000,2=kv-2:9000,3=kv-3:9000,4=kv-4:9000,5=kv-5:9000
      --listen 0.0.0.0:9000 --insecure --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8005 --data /data
    ports: ['127.0.0.1:8005:8000']
    volumes: ['kv-5:/data']

networks:
  nodes:
    internal: true
  clients:

volumes:
  kv-1:
  kv-2:
  kv-3:
  kv-4:
  kv-5:
