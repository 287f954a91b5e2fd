# A five-node cluster. Each pod derives its node ID from its StatefulSet ordinal.
# Requires a Secret named kv-tls with ca.crt, and <id>.crt and <id>.key for IDs 1 to 5: see the README.
# The pods found the cluster only if they all have the same --peers.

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
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          command: [sh, -c]
          args:
            - |
              ID=$(( ${HOSTNAME##*-} + 1 ))
              exec node kv.cjs start --id "$ID" \
                --peers 1=kv-0.kv-nodes:9000,2=kv-1.kv-nodes:9000,3=kv-2.kv-nodes:9000,4=kv-3.kv-nodes:9000,5=kv-4.kv-nodes:9000 \
                --listen 0.0.0.0:9000 --http 0.0.0.0:8000 --advertise-http "$HOSTNAME.kv-nodes:8000" \
                --allow-host "kv,kv.$NAMESPACE,kv.$NAMESPACE.svc,kv.$NAMESPACE.svc.cluster.local" \
                --tls-ca /tls/ca.crt --tls-cert "/tls/$ID.crt" --tls-key "/tls/$ID.key" --data /data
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
            # Allow time to replay a large log.
            httpGet: { path: /health, port: http }
            periodSeconds: 2
            failureThreshold: 150
          resources:
            requests: { cpu: 250m, memory: 256Mi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - name: tls
          secret:
            secretName: kv-tls
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
