# Five nodes on one host. They serve clients on 127.0.0.1:8000 to 8004. See README.md.

name: quorate-kv

x-node: &node
  image: quorate-kv
  # The first service builds the image.
  pull_policy: never
  restart: unless-stopped
  # Time to transfer leadership and complete pending requests.
  stop_grace_period: 20s
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  environment:
    QUORATE_SECRET: ${QUORATE_SECRET:?Set it to a random string of at least 16 characters}
    QUORATE_KV_TOKEN: ${QUORATE_KV_TOKEN:?Set it to another random string of at least 16 characters}
    # The host names are aliases that exist only on the `raft` network. `--listen` keeps the port off the
    # other one.
    QUORATE_KV_MEMBERS: kv-0=raft-0:9000,kv-1=raft-1:9000,kv-2=raft-2:9000,kv-3=raft-3:9000,kv-4=raft-4:9000
    # For the `quorate-raft` command.
    QUORATE_ENDPOINTS: raft-0:9000,raft-1:9000,raft-2:9000,raft-3:9000,raft-4:9000
  # This is no liveness probe: Compose reports a blocked process as unhealthy, but does not restart it.
  healthcheck:
    # The image has no curl, and starting Node.js for each check would use more CPU than an idle node.
    test:
      - CMD
      - bash
      - -c
      - exec 3<>/dev/tcp/127.0.0.1/8000 && printf 'GET /ready HTTP/1.0\r\nHost:127.0.0.1\r\n\r\n' >&3 && grep -q '^HTTP/1.1 200' <&3
    start_period: 60s
    interval: 5s
    timeout: 3s
    retries: 6

services:
  kv-0:
    <<: *node
    build:
      context: ../../../..
      dockerfile: examples/apps/kv/deploy/Dockerfile
    command: start --name kv-0 --listen raft-0:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8000 --allow-host kv-0 --data /data --verbose
    networks: { clients: {}, raft: { aliases: [raft-0] } }
    ports: ['127.0.0.1:8000:8000']
    volumes: ['kv-0:/data']

  kv-1:
    <<: *node
    command: start --name kv-1 --listen raft-1:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8001 --allow-host kv-1 --data /data --verbose
    networks: { clients: {}, raft: { aliases: [raft-1] } }
    ports: ['127.0.0.1:8001:8000']
    volumes: ['kv-1:/data']

  kv-2:
    <<: *node
    command: start --name kv-2 --listen raft-2:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8002 --allow-host kv-2 --data /data --verbose
    networks: { clients: {}, raft: { aliases: [raft-2] } }
    ports: ['127.0.0.1:8002:8000']
    volumes: ['kv-2:/data']

  kv-3:
    <<: *node
    command: start --name kv-3 --listen raft-3:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8003 --allow-host kv-3 --data /data --verbose
    networks: { clients: {}, raft: { aliases: [raft-3] } }
    ports: ['127.0.0.1:8003:8000']
    volumes: ['kv-3:/data']

  kv-4:
    <<: *node
    command: start --name kv-4 --listen raft-4:9000 --http 0.0.0.0:8000 --advertise-http 127.0.0.1:8004 --allow-host kv-4 --data /data --verbose
    networks: { clients: {}, raft: { aliases: [raft-4] } }
    ports: ['127.0.0.1:8004:8000']
    volumes: ['kv-4:/data']

networks:
  # Attach client containers to this network only.
  clients:
  raft:
    internal: true

volumes:
  kv-0:
  kv-1:
  kv-2:
  kv-3:
  kv-4:
