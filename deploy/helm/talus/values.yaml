# Three nodes that carry the placement manager (PM). How to install it: docs/install.md. What the settings below `config` mean: docs/settings.md.

image:
  # As built from deploy/docker/Dockerfile; no registry has it for you.
  repository: talus
  # Empty: the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

# The cluster token, and the password that clients give. Both are made up at the first installation and kept with later ones. Who makes his own
# Secret names it here; it has the keys `cluster-token` and `default-password`. Tools that render the chart without asking the cluster (Argo CD,
# `helm template`) need one: each rendering would make up another.
auth:
  existingSecret: ''

# Mutual TLS between all processes, and TLS for clients: Secrets as cert-manager makes them, with `tls.crt`, `tls.key` and, for the first, `ca.crt`.
# That certificate is for *.<release>-nodes.<namespace>.svc.<domain> and, where PM has pods, *.<release>-pm.<namespace>.svc.<domain>.
tls:
  clusterSecret: ''
  clientSecret: ''

clusterDomain: cluster.local

service:
  type: ClusterIP
  # RESP: any node takes any key. `clusterPort` is for clients that speak Redis Cluster, inside this Kubernetes cluster.
  port: 9221
  clusterPort: 9321
  annotations: {}

node:
  replicas: 3
  # Any key of a node's settings, but those that differ from pod to pod.
  config:
    host: 0.0.0.0
    pool-bytes: 536870912
    # Kubernetes goes on sending clients for some seconds after it has told a pod to stop.
    drain-notice-ms: 5000
    drain-timeout-ms: 10000
  # Records lie in V8's heap, which must hold the pool, what is not yet written of it, and 512 MiB more; a container needs half as much again.
  heapMiB: 1344
  resources:
    requests: { cpu: '1', memory: 2Gi }
    limits: { memory: 2Gi }
  storage:
    size: 20Gi
    # Empty: the cluster's default.
    className: ''
  # Two copies of a slot never share a machine. `required`: neither do two nodes, and one for which there is no machine stays pending.
  # `preferred` starts it all the same; if that happens at the first installation, the table has fewer copies. `none` doesn't tell Talus of the
  # machines: for trying it on a single one.
  spread: required
  nodeSelector: {}
  tolerations: []
  annotations: {}

pm:
  # Whether PM has pods of its own. null: a release stays as it was installed, and a new one has none, unless `replicas` or `config.metadata` below
  # ask for them. Tools that render the chart without asking the cluster can't see how it was installed: with `auth.existingSecret` null means
  # true for them, so set false for a new release. Without such pods only `config` counts, and goes to the nodes.
  enabled: null
  # More than one needs etcd: one of them leads.
  replicas: 1
  # Any key of PM's settings, `metadata: etcd://etcd-0:2379,etcd-1:2379,etcd-2:2379/talus` for example.
  config:
    host: 0.0.0.0
    metadata: embedded
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 512Mi }
  storage:
    size: 1Gi
    className: ''
  nodeSelector: {}
  tolerations: []
  annotations: {}
