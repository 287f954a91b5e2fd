# Three members, and a web service whose pods are their clients. See README.md.

apiVersion: v1
kind: ConfigMap
metadata:
  name: shop
data:
  # DNS names, because the IP address of a pod changes.
  MEMBERS: '{"shop-0":"shop-0.shop:7100","shop-1":"shop-1.shop:7100","shop-2":"shop-2.shop:7100"}'
  PORT: '8000'
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  clusterIP: None
  # Members must resolve each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: shop }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shop
spec:
  podSelector:
    matchLabels: { app: shop }
  ingress:
    - from:
        - podSelector: { matchLabels: { app: shop } }
        - podSelector: { matchLabels: { app: web } }
      ports: [{ port: 7100 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  # Maintenance must not stop two members.
  maxUnavailable: 1
  selector:
    matchLabels: { app: shop }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  serviceName: shop
  replicas: 3
  # The first pod cannot become ready without the others.
  podManagementPolicy: Parallel
  # A client that starts knows only DNS names. After a faster update, its cache could have the former
  # addresses of all pods. With `Parallel`, this setting needs Kubernetes 1.34 or later.
  minReadySeconds: 30
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000 }
      affinity:
        # One failed server should not stop two members.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: shop }
      containers:
        - name: member
          image: quorate-shop
          imagePullPolicy: IfNotPresent
          command: [node, member.mjs]
          envFrom:
            - configMapRef: { name: shop }
          env:
            - name: NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: DATA, value: /data }
            - name: CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: shop, key: secret } }
            # For the `quorate-raft` command.
            - { name: QUORATE_SECRET, value: $(CLUSTER_SECRET) }
          # A rolling update waits for each pod to catch up.
          readinessProbe:
            httpGet: { port: 8000 }
            periodSeconds: 2
          # Restarts a member that is stuck in an endless loop. It ignores the quorum, which a restart does
          # not restore.
          livenessProbe:
            httpGet: { path: /live, port: 8000 }
            timeoutSeconds: 5
          # Allows ten minutes to load the data.
          startupProbe:
            httpGet: { path: /live, port: 8000 }
            periodSeconds: 2
            failureThreshold: 300
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector: { app: web }
  ports: [{ port: 8000 }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector:
    matchLabels: { app: web }
  template:
    metadata:
      labels: { app: web }
    spec:
      securityContext: { runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: web
          image: quorate-shop
          imagePullPolicy: IfNotPresent
          command: [node, web.mjs]
          envFrom:
            - configMapRef: { name: shop }
          env:
            - name: CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: shop, key: secret } }
          readinessProbe:
            tcpSocket: { port: 8000 }
            periodSeconds: 2
          lifecycle:
            # Keep serving until the Service has stopped sending new connections.
            preStop: { sleep: { seconds: 5 } }
