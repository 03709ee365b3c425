apiVersion: apps/v1
kind: StatefulSet
metadata: {name: orders}
spec:
  serviceName: orders-peers
  replicas: 3
  podManagementPolicy: Parallel    # no pod becomes ready alone
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      terminationGracePeriodSeconds: 900  # to copy 4 GiB of stores, and for a last backup
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532             # a new volume belongs to root
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor  # don't count machines that the pods can't use
          labelSelector: {matchLabels: {app: orders}}
      containers:
        - name: orders
          image: REGISTRY/orders:VERSION
          env:
            - {name: ORDERS_SEEDS, value: "orders-peers:7412"}
            - {name: ORDERS_DIR, value: /data/store}
            - {name: ORDERS_ARCHIVE, value: /archive/orders}
            - {name: ORDERS_SECRET, valueFrom: {secretKeyRef: {name: orders, key: secret}}}
            - {name: ORDERS_ZONE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}  # one vote for each machine
          lifecycle: {preStop: {sleep: {seconds: 3}}}  # serve until the Service has dropped the pod
          readinessProbe: {httpGet: {path: /readyz, port: 8080}, periodSeconds: 2}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: archive, mountPath: /archive}
      volumes:
        - {name: archive, persistentVolumeClaim: {claimName: orders-archive}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
