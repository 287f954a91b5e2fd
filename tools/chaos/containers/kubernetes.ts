/** The Kubernetes procedures of examples/apps/kv/deploy and examples/shop, each in a namespace of its own. */

import type { Scenario, Step } from './scenario.ts'

interface Example {
  /** The name of the StatefulSet, of its Secret and of its `app` label. */
  readonly name: string
  readonly folder: string
  readonly writerArguments: string
  readonly steps: readonly Step[]
}

function scenarioOf({ name, folder, writerArguments, steps }: Example): Scenario {
  return {
    probe: 'kubectl get --raw /readyz --request-timeout=10s',
    prelude: `
      kubectl() { command kubectl --namespace "$RUN" "$@"; }
      in_writer() { kubectl exec writer -- "$@"; }
      quorate-raft() { kubectl exec ${name}-0 -- quorate-raft "$@"; }
      # Waits until the StatefulSet has exactly its pods, and all are ready and not terminating.
      await_members() {
        local replicas=$(kubectl get statefulset/${name} -o jsonpath='{.spec.replicas}')
        until kubectl get pods -l app=${name} --no-headers | awk -v n=$replicas \\
          '$2 == "1/1" && $3 == "Running" { ready++ } END { exit !(NR == n && ready == n) }'; do sleep 1; done
      }
      leader() {
        until status=$(quorate-raft status); do sleep 1; done
        awk '$2 == "leader" { print $1 }' <<< "$status"
      }
      apply() {
        kubectl apply -f ${folder}/kubernetes.yaml
        await_members
        for deployment in $(kubectl get deployments -o name); do kubectl rollout status $deployment; done
      }
      evict() {
        printf '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"%s"}}' $1 |
          kubectl create --raw /api/v1/namespaces/$RUN/pods/$1/eviction -f -
      }`,
    start: `
      kubectl create namespace "$RUN"
      kubectl create secret generic ${name} --from-literal=secret=$QUORATE_SECRET --from-literal=token=$QUORATE_KV_TOKEN
      apply
      kubectl run writer --image=quorate-${name} --image-pull-policy=IfNotPresent --labels=kv-client=true \\
        --env=QUORATE_KV_TOKEN=$QUORATE_KV_TOKEN --command -- node --input-type=module --eval "$WRITER" ${writerArguments}`,
    steps: [
      {
        name: 'rolling update of the members',
        script: `kubectl rollout restart statefulset/${name}; kubectl rollout status statefulset/${name}; await_members`,
      },
      ...steps,
      {
        name: 'eviction of two members',
        script: `for pod in ${name}-{1,2}; do until evict $pod; do sleep 1; done; done; await_members`,
        mayFailRequests: true,
      },
      {
        name: 'forced deletion of the leader',
        script: 'kubectl delete pod --force --grace-period=0 $(leader); await_members',
        mayFailRequests: true,
      },
      {
        name: 'lost volume',
        script: `kubectl delete pvc/data-${name}-0 pod/${name}-0; await_members`,
        mayFailRequests: true,
      },
    ],
    backUp: `quorate-raft backup /data/${name}.backup; (umask 077; kubectl cp ${name}-0:/data/${name}.backup "$BACKUP")`,
    deleteData: `kubectl delete statefulset/${name}; kubectl delete pvc -l app=${name}`,
    restore: `
      kubectl apply -f ${folder}/kubernetes-restore.yaml
      kubectl wait --for=condition=Ready --timeout=5m pod/${name}-restore
      kubectl cp "$BACKUP" ${name}-restore:/data/${name}.backup
      kubectl exec ${name}-restore -- sh -c 'quorate-raft restore /data/${name}.backup /data --name ${name}-0 --yes && rm /data/${name}.backup'
      kubectl delete pod/${name}-restore
      apply`,
    logs: 'kubectl get pods && kubectl logs -l app --prefix --tail=30',
    cleanUp: 'kubectl delete namespace --ignore-not-found "$RUN"',
  }
}

/** Adds one member to `size`, and removes it again. */
function scaling(name: string, size: number): Step {
  return {
    name: 'scaling up and down',
    script: `
      kubectl scale statefulset/${name} --replicas=${size + 1}
      await_members
      quorate-raft member remove ${name}-${size} --yes
      kubectl scale statefulset/${name} --replicas=${size}
      kubectl delete pvc/data-${name}-${size}
      apply`,
    mayFailRequests: true,
  }
}

export const kv: Scenario = scenarioOf({
  name: 'kv',
  folder: 'examples/apps/kv/deploy',
  writerArguments: 'PUT http://kv:8000/kv/',
  steps: [scaling('kv', 5)],
})

/**
 * Replaces all members within the lifetime of a cached DNS record, so that they and the clients depend on
 * source addresses. The leader is last: until then, the other two are ready even if they cannot reach each
 * other.
 */
const quickEvictions: Step = {
  name: 'three quick evictions under a DNS cache',
  script: `
    resolve() { in_writer getent ahostsv4 $1.shop | awk 'NR == 1 { print $1 }'; }
    # Lets the records that earlier steps have cached expire.
    sleep 31
    last=$(leader)
    declare -A cached
    for pod in $(printf '%s\\n' shop-{0,1,2} | grep -v $last) $last; do
      await_members
      cached[$pod]=$(resolve $pod)
      until evict $pod; do sleep 0.5; done
    done
    # The new last pod knows only names, so it is not ready until a record expires. The other two must serve
    # meanwhile.
    sleep 10
    for pod in shop-{0,1,2}; do
      [[ $(resolve $pod) == \${cached[$pod]} ]] && continue
      echo "The DNS record of $pod is not stale: the cluster has no cache of 30 s, or the evictions took longer" >&2
      exit 1
    done
    await_members`,
}

const fourMembers = Object.fromEntries([0, 1, 2, 3].map((n) => [`shop-${n}`, `shop-${n}.shop:7100`]))

export const shop: Scenario = scenarioOf({
  name: 'shop',
  folder: 'examples/shop',
  writerArguments: 'POST http://web:8000/',
  steps: [
    {
      name: 'rolling update of the clients',
      script: `
        old=$(kubectl get pods -l app=web -o name)
        kubectl rollout restart deployment/web
        kubectl rollout status deployment/web
        kubectl wait --for=delete --timeout=25s $old`,
    },
    quickEvictions,
    {
      name: 'a fourth address in the ConfigMap',
      script: `kubectl patch configmap/shop -p '${JSON.stringify({ data: { MEMBERS: JSON.stringify(fourMembers) } })}'`,
    },
    scaling('shop', 3),
  ],
})
