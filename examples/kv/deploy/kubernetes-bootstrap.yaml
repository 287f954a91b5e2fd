# Lets the first three pods create a cluster. Apply it for the first start only, and delete it once all pods are ready.

apiVersion: v1
kind: ConfigMap
metadata:
  name: kv-bootstrap
data:
  members: kv-0=kv-0.kv-nodes:9000,kv-1=kv-1.kv-nodes:9000,kv-2=kv-2.kv-nodes:9000
