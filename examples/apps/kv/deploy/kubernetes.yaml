# Each pod is a member with the name of the pod. See README.md for the first start, scaling and lost volumes.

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
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kv
spec:
  podSelector:
    matchLabels: { app: kv }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: { matchLabels: { app: kv } }
      ports: [{ port: raft }, { port: http }]
    - from:
        - podSelector: { matchLabels: { kv-client: 'true' } }
      ports: [{ port: http }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
spec:
  # With five pods, this leaves room for one unplanned failure during maintenance.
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
  # With `whenScaled: Delete`, scaling to zero would delete all data.
  persistentVolumeClaimRetentionPolicy: { whenScaled: Retain, whenDeleted: Retain }
  selector:
    matchLabels: { app: kv }
  template:
    metadata:
      labels: { app: kv }
    spec:
      # Time to transfer leadership and complete pending requests.
      terminationGracePeriodSeconds: 20
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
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
            - name: QUORATE_SECRET
              valueFrom: { secretKeyRef: { name: kv, key: secret } }
            - name: QUORATE_KV_TOKEN
              valueFrom: { secretKeyRef: { name: kv, key: token } }
          args:
            - start
            - --name=$(POD)
            - --members=kv-0=kv-0.kv-nodes:9000,kv-1=kv-1.kv-nodes:9000,kv-2=kv-2.kv-nodes:9000,kv-3=kv-3.kv-nodes:9000,kv-4=kv-4.kv-nodes:9000
            - --voters=5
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
            # Succeeds once the pod has caught up and has any vote that is due to it, so a rolling update
            # waits for that.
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
          lifecycle:
            # Keep serving until the Service has stopped sending new connections.
            preStop: { sleep: { seconds: 5 } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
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
