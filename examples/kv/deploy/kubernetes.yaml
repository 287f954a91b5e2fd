# Five nodes in Kubernetes: a pod keeps its name, its disk, and with them its node id.
# Before: a Secret kv-tls with ca.crt, and 1.crt, 1.key to 5.crt, 5.key (the README says how to make them).

apiVersion: v1
kind: Service
metadata:
  name: kv-nodes
  labels: { app: kv }
spec:
  # Names for the pods, by which the nodes find each other: also before there is a leader, or there would never be one.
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
  # For clients: any pod that is ready will do.
  selector: { app: kv }
  ports:
    - { name: http, port: 8000 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
spec:
  # One at a time: with two gone on purpose, a third by accident would stop all writes.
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
  # All at once: one alone is no majority, and would never be ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: kv }
  template:
    metadata:
      labels: { app: kv }
    spec:
      # It hands leadership over and serves who waits, which takes two seconds at most.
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
          # Without a tag it would be Always, and an image that was built here is in no registry.
          imagePullPolicy: IfNotPresent
          command: [sh, -c]
          args:
            - |
              ID=$(( ${HOSTNAME##*-} + 1 ))
              exec node kv.cjs start --id "$ID" \
                --peers 1=kv-0.kv-nodes:9000,2=kv-1.kv-nodes:9000,3=kv-2.kv-nodes:9000,4=kv-3.kv-nodes:9000,5=kv-4.kv-nodes:9000 \
                --listen 0.0.0.0:9000 --http 0.0.0.0:8000 --advertise-http "$HOSTNAME.kv-nodes:8000" \
                --tls-ca /tls/ca.crt --tls-cert "/tls/$ID.crt" --tls-key "/tls/$ID.key" --data /data
          ports:
            - { name: http, containerPort: 8000 }
            - { name: raft, containerPort: 9000 }
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 2
          livenessProbe:
            # Without a majority nobody is ready, and to restart them all would not help.
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            failureThreshold: 6
          startupProbe:
            # Reading a long log takes a while.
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
