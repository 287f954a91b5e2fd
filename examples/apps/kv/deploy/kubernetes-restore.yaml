# The volume of kv-0, and a temporary pod that restores a backup into it. See README.md.

apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  # The StatefulSet uses an existing claim with this name. Keep the spec equal to its volumeClaimTemplates.
  name: data-kv-0
  labels: { app: kv }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 10Gi }
---
apiVersion: v1
kind: Pod
metadata:
  name: kv-restore
spec:
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    runAsGroup: 1000
    fsGroup: 1000
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: kv
      image: quorate-kv
      imagePullPolicy: IfNotPresent
      command: [sleep, infinity]
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: data, mountPath: /data }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-kv-0 }
