# docs/operations/kubernetes.md explains these values.

image:
  repository: ledgerkv
  tag: ""                  # required; build the image from packaging/Dockerfile
  pullPolicy: IfNotPresent
  pullSecrets: []

# One of clusterSecretName, tls.secretName and insecure is required.
# A Secret whose key "secret" holds the output of "ledgerkv secret". It enables TLS, and admits new nodes.
clusterSecretName: ""
# Run without TLS. Every pod that reaches the nodes can then read and change all data.
insecure: false
# A Secret whose key "token" holds a bearer token that reads only /metrics. With TLS, the ServiceMonitor needs it.
metricsSecretName: ""

# With 1, 3, 5, 7 or 9, that many nodes vote, and the cluster manages its members. Needs clusterSecretName.
voters: 0
# Set this with voters, and leave it set, if the cluster was installed without voters.
adopted: false
# With voters, the label of a pod that names its zone. Votes are spread over the zones. Empty: each machine is a zone.
zoneLabel: topology.kubernetes.io/zone
# With voters, a restart copies no placed replicas.
restartsInPlace: false
# Pods that stop together wait until their stores are copied. This allows for 4 GiB on each pod; add 200 for each
# further GiB. A pod that no store depends on stops within seconds.
terminationGracePeriodSeconds: 900

# The number of nodes: at least voters, or else an odd number. Nodes that are added join by themselves.
replicas: 3
# How many nodes started the cluster, if it was installed without voters. Never change it afterwards.
initialReplicas: 3
# When you lower replicas without voters, the pods that you have removed with "ledgerkv member remove".
removedMembers: []
# After the installation, set this to the ID that "ledgerkv status" shows. Pods that have all lost their
# volumes then wait for a restore, instead of starting an empty cluster. Setting it restarts no pod.
clusterID: ""

storage:
  size: 20Gi               # after a change, "helm upgrade" prints the commands that grow the volumes
  className: ""            # empty: the default class

# The groups and their retention, as in docs/reference/configuration.md.
groups:
  - {id: 1, name: kv, kind: kv}
  - {id: 2, name: log, kind: log}

tls:
  # A Secret with ca.crt, and POD.crt and POD.key for each pod. Empty: no certificates.
  secretName: ""
  # The Secret instead has one tls.crt and tls.key for all pods, as cert-manager writes them.
  sharedCertificate: false
  # Only trust the Secret's ca.crt. The nodes' own certificates then come from clusterSecretName.
  onlyCA: false

etcd:
  enabled: false           # serve etcd's API on port 2379

backup:
  to: ""                   # such as s3://bucket/prefix
  claimName: ""            # or else a ReadWriteMany claim
  secretName: ""           # a Secret with AWS_ACCESS_KEY_ID and the like
  interval: 5s
  keep: 168h
  recipients: []           # age public keys
  identitySecretName: ""   # a Secret with the private keys as key.txt, for restores
  restoreIfEmpty: false    # restore the latest backup when all pods start empty; gives them the private keys, which "group restore" needs too

# While an action is set, no node runs.
recovery:
  action: ""               # stop, and then restore or recover
  pod: 0                   # the number of the pod whose volume is restored or recovered
  time: ""                 # the time to restore; empty: the latest state
  args: []                 # further flags of the command, such as [--accept-damage]

serviceAccount:
  create: false
  name: ""                 # empty: the StatefulSet's name if create is set, or else the default account
  annotations: {}          # such as eks.amazonaws.com/role-arn

serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# Only the nodes themselves can reach the peer port.
networkPolicy: true

# Other keys of config.json, such as {limits: {cache_bytes: 256MiB}}.
config:
  admin_access: {profiles: "off"}

updateStrategy: RollingUpdate   # or OnDelete
# Never schedule two nodes on one machine. With false, that is only a preference.
separateMachines: true
resources:
  requests: {cpu: "1", memory: 1Gi}
env: []
podAnnotations: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
