/** The Compose procedures of examples/apps/kv/deploy/README.md, in a project of their own. */

import type { Scenario } from './scenario.ts'

export const compose: Scenario = {
  probe: 'docker info && docker compose version',
  prelude: `
    export COMPOSE_FILE=examples/apps/kv/deploy/docker-compose.yml COMPOSE_PROJECT_NAME=$RUN
    in_writer() { docker exec "$RUN-writer" "$@"; }`,
  // Compose has no load balancer, so the writer uses one node, and fails while that node is down.
  start: `
    docker compose up --build --wait
    docker run --detach --name "$RUN-writer" --network host --env QUORATE_KV_TOKEN --entrypoint node quorate-kv \\
      --input-type=module --eval "$WRITER" PUT http://127.0.0.1:8000/kv/`,
  steps: [
    {
      name: 'rolling update of the other nodes',
      script: 'for node in kv-{1..4}; do docker compose up --force-recreate --wait $node; done',
    },
    {
      name: 'kill of all nodes',
      script: 'docker compose kill; docker compose up --wait',
      mayFailRequests: true,
    },
    {
      name: 'lost volume',
      script: 'docker compose rm --stop --force kv-0; docker volume rm "$RUN"_kv-0; docker compose up --wait',
      mayFailRequests: true,
    },
  ],
  backUp: `
    docker compose exec -T kv-0 quorate-raft backup /data/kv.backup
    docker compose cp kv-0:/data/kv.backup "$BACKUP"`,
  deleteData: 'docker compose down --volumes',
  restore: `
    docker compose run --rm -T --entrypoint sh kv-0 -c \\
      '(umask 077; cat > /data/kv.backup) && quorate-raft restore /data/kv.backup /data --name kv-0 --yes && rm /data/kv.backup' < "$BACKUP"
    docker compose up --wait`,
  logs: 'docker compose logs --tail 30',
  cleanUp: 'docker rm --force --volumes "$RUN-writer"; docker compose down --volumes',
}
