# Five nodes on one machine, which serve clients on 127.0.0.1:8000 to 8004, the CLI's default addresses:
#
#   export QUORATE_KV_SECRET=$(openssl rand -hex 32)
#   docker compose -f examples/kv/deploy/docker-compose.yml up --build
#
# The secret authenticates and encrypts Raft traffic. All nodes must have the same --members.

name: quorate-kv

x-node: &node
  image: quorate-kv
  restart: unless-stopped
  stop_grace_period: 15s
  environment:
    QUORATE_KV_SECRET: ${QUORATE_KV_SECRET:?Set it to a random string of at least 16 characters}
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
      start --name kv-1 --members kv-1=kv-1:9000,kv-2=kv-2:9000,kv-3=kv-3:9000,kv-4=kv-4:9000,kv-5=kv-5:9000
      --listen 0.0.0.0:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8000 --data /data --verbose
    ports: ['127.0.0.1:8000:8000']
    volumes: ['kv-1:/data']

  kv-2:
    <<: *node
    command: >-
      start --name kv-2 --members kv-1=kv-1:9000,kv-2=kv-2:9000,kv-3=kv-3:9000,kv-4=kv-4:9000,kv-5=kv-5:9000
      --listen 0.0.0.0:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8001 --data /data --verbose
    ports: ['127.0.0.1:8001:8000']
    volumes: ['kv-2:/data']

  kv-3:
    <<: *node
    command: >-
      start --name kv-3 --members kv-1=kv-1:9000,kv-2=kv-2:9000,kv-3=kv-3:9000,kv-4=kv-4:9000,kv-5=kv-5:9000
      --listen 0.0.0.0:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8002 --data /data --verbose
    ports: ['127.0.0.1:8002:8000']
    volumes: ['kv-3:/data']

  kv-4:
    <<: *node
    command: >-
      start --name kv-4 --members kv-1=kv-1:9000,kv-2=kv-2:9000,kv-3=kv-3:9000,kv-4=kv-4:9000,kv-5=kv-5:9000
      --listen 0.0.0.0:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8003 --data /data --verbose
    ports: ['127.0.0.1:8003:8000']
    volumes: ['kv-4:/data']

  kv-5:
    <<: *node
    command: >-
      start --name kv-5 --members kv-1=kv-1:9000,kv-2=kv-2:9000,kv-3=kv-3:9000,kv-4=kv-4:9000,kv-5=kv-5:9000
      --listen 0.0.0.0:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8004 --data /data --verbose
    ports: ['127.0.0.1:8004:8000']
    volumes: ['kv-5:/data']

volumes:
  kv-1:
  kv-2:
  kv-3:
  kv-4:
  kv-5:
