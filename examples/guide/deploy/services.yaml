apiVersion: v1
kind: Service
metadata: {name: orders}
spec:
  selector: {app: orders}
  ports: [{port: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: orders-peers}
spec:
  clusterIP: None                  # one DNS name with the addresses of all pods,
  publishNotReadyAddresses: true   # also before they are ready
  selector: {app: orders}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: orders}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: orders}}
