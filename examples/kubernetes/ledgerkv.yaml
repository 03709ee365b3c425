# Three nodes of LedgerKV. docs/operations/kubernetes.md explains the settings, and the Helm chart that offers more.
#
#   ledgerkv secret | kubectl create secret generic ledgerkv-secret --namespace NAMESPACE --from-file secret=/dev/stdin
#   kubectl apply --namespace NAMESPACE --filename ledgerkv.yaml
apiVersion: v1
kind: Service
metadata:
  name: ledgerkv
spec:
  clusterIP: None                  # each pod has a name of its own
  publishNotReadyAddresses: true   # and has it before it is ready: the nodes need each other to become ready
  selector: {app: ledgerkv}
  ports:
    - {name: client, port: 7411}
    - {name: peer, port: 7412}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ledgerkv
data:
  # Retention, and any other key of docs/reference/configuration.md. The arguments below take precedence.
  config.json: |
    {
      "groups": [
        {"id": 1, "name": "kv", "kind": "kv", "keep_history": "10m"},
        {"id": 2, "name": "log", "kind": "log"}
      ]
    }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ledgerkv
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: ledgerkv}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ledgerkv
spec:
  serviceName: ledgerkv
  replicas: 3
  podManagementPolicy: Parallel    # after a power cut no node becomes ready without another one
  selector:
    matchLabels: {app: ledgerkv}
  template:
    metadata:
      labels: {app: ledgerkv}
    spec:
      terminationGracePeriodSeconds: 900  # to copy 4 GiB of stores, and for a last backup
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: ledgerkv}
      containers:
        - name: ledgerkv
          image: ledgerkv:local      # build it from packaging/Dockerfile, and use your own name and tag
          args:
            - server
            - --dir=/data/node
            - --config=/etc/ledgerkv/config.json
            - --id=$(POD)
            - --cluster=ledgerkv
            - --peers=ledgerkv-0=ledgerkv-0.ledgerkv.$(NAMESPACE).svc:7412,ledgerkv-1=ledgerkv-1.ledgerkv.$(NAMESPACE).svc:7412,ledgerkv-2=ledgerkv-2.ledgerkv.$(NAMESPACE).svc:7412
            - --clients=ledgerkv-0=ledgerkv-0.ledgerkv.$(NAMESPACE).svc:7411,ledgerkv-1=ledgerkv-1.ledgerkv.$(NAMESPACE).svc:7411,ledgerkv-2=ledgerkv-2.ledgerkv.$(NAMESPACE).svc:7411
            - --rejoin
            - --peer=0.0.0.0:7412
            - --client=0.0.0.0:7411
            - --admin=0.0.0.0:7413
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: LEDGERKV_SECRET_FILE     # for the node, and for commands in kubectl exec
              value: /cluster-secret/secret
            - name: LEDGERKV_METRICS_TOKEN   # for Prometheus
              valueFrom: {secretKeyRef: {name: ledgerkv-metrics, key: token, optional: true}}
          ports:
            - {name: client, containerPort: 7411}
            - {name: peer, containerPort: 7412}
            - {name: admin, containerPort: 7413}
          livenessProbe:
            httpGet: {path: /livez, port: admin, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: admin, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: {cpu: "1", memory: 1Gi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/ledgerkv, readOnly: true}
            - {name: cluster-secret, mountPath: /cluster-secret, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: ledgerkv}}
        - {name: cluster-secret, secret: {secretName: ledgerkv-secret, defaultMode: 288}}   # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
