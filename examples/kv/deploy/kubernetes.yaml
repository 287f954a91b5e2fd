# Each pod is a member with the pod's name. The first three found the cluster, and any further ones join them.
# Create the secret that authenticates and encrypts Raft traffic first:
#
#   kubectl create secret generic kv --from-literal=secret=$(openssl rand -hex 32)
#
# To grow, raise `replicas`. To shrink, run `members remove` for the last pod, then lower `replicas` by one. Keep at least 3.
# A pod that loses its volume rejoins under its name.

apiVersion: v1
kind: Service
metadata:
  name: kv-nodes
  labels: { app: kv }
spec:
  # Pods must resolve each other before they are ready, because readiness requires an election.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: kv }
  ports:
    - { name: raft, port: 9000 }
    - { name: http, port: 8000 }
---
apiVersion: v1
kind: Service
metadata:
  name: kv
  labels: { app: kv }
spec:
  # Client traffic can go to any ready pod.
  selector: { app: kv }
  ports:
    - { name: http, port: 8000 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
spec:
  # Leaves room for one unplanned failure during maintenance.
  maxUnavailable: 1
  selector:
    matchLabels: { app: kv }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv
spec:
  serviceName: kv-nodes
  replicas: 5
  # Ordered startup would deadlock: the first pod cannot become ready without a quorum.
  podManagementPolicy: Parallel
  # A removed member cannot return with its old volume.
  persistentVolumeClaimRetentionPolicy: { whenScaled: Delete, whenDeleted: Retain }
  selector:
    matchLabels: { app: kv }
  template:
    metadata:
      labels: { app: kv }
    spec:
      # Time to transfer leadership and complete pending requests.
      terminationGracePeriodSeconds: 15
      securityContext: { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: kv }
      containers:
        - name: kv
          image: quorate-kv
          # An untagged image defaults to Always, which fails for a locally built image.
          imagePullPolicy: IfNotPresent
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: QUORATE_KV_SECRET
              valueFrom: { secretKeyRef: { name: kv, key: secret } }
          args:
            - start
            - --name=$(POD)
            - --members=kv-0=kv-0.kv-nodes:9000,kv-1=kv-1.kv-nodes:9000,kv-2=kv-2.kv-nodes:9000
            - --listen=0.0.0.0:9000
            - --advertise=$(POD).kv-nodes:9000
            - --http=0.0.0.0:8000
            - --advertise-http=$(POD).kv-nodes:8000
            - --allow-host=kv,kv.$(NAMESPACE),kv.$(NAMESPACE).svc,kv.$(NAMESPACE).svc.cluster.local
            - --data=/data
            - --verbose
          ports:
            - { name: http, containerPort: 8000 }
            - { name: raft, containerPort: 9000 }
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 2
          livenessProbe:
            # Not /ready: restarting pods does not restore a lost quorum.
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            failureThreshold: 6
          startupProbe:
            # Allow time to join, or to replay a large log.
            httpGet: { path: /health, port: http }
            periodSeconds: 2
            failureThreshold: 150
          resources:
            requests: { cpu: 250m, memory: 256Mi }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
