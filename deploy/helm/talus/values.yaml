# By default, the chart runs three nodes with the built-in placement manager (PM). See docs/guides/install.md for
# installation, and docs/reference/settings.md for the settings under `config`.

image:
  # Build the image from deploy/docker/Dockerfile. It is not published in any registry.
  repository: talus
  # Defaults to the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

# The cluster token and the client password. Both are generated on the first install and preserved on upgrades. To
# provide your own, name a Secret with the keys `cluster-token` and `default-password`. This is required for tools that
# render the chart without cluster access (Argo CD, `helm template`), because every render would generate new values.
auth:
  existingSecret: ''

# Secrets for mutual TLS between Talus processes (`clusterSecret`) and for client TLS (`clientSecret`), in
# cert-manager's format: `tls.crt`, `tls.key` and, for `clusterSecret`, `ca.crt`. The cluster certificate must be valid
# for *.<release>-nodes.<namespace>.svc.<domain> and, if PM has its own pods, for
# *.<release>-pm.<namespace>.svc.<domain>.
tls:
  clusterSecret: ''
  clientSecret: ''

clusterDomain: cluster.local

service:
  type: ClusterIP
  # `port` is for ordinary Redis clients; any node serves any key. `clusterPort` is for Redis Cluster clients inside
  # this Kubernetes cluster.
  port: 9221
  clusterPort: 9321
  annotations: {}

node:
  replicas: 3
  # Any node setting, except those that differ between pods.
  config:
    host: 0.0.0.0
    pool-bytes: 536870912
    # Kubernetes keeps routing new connections to a pod for a few seconds after it starts terminating.
    drain-notice-ms: 5000
    drain-timeout-ms: 10000
  # Size of the V8 heap. It must hold the buffer pool, the pool's unwritten changes, and another 512 MiB. The
  # container's memory limit should be 1.5 times this value.
  heapMiB: 1344
  resources:
    requests: { cpu: '1', memory: 2Gi }
    limits: { memory: 2Gi }
  storage:
    size: 20Gi
    # Defaults to the cluster's default storage class.
    className: ''
  # Pod anti-affinity. Talus never places two replicas of a slot on the same host.
  # - `required`: each pod needs its own host, and stays pending if there is none.
  # - `preferred`: pods may share a host. If they do on the first install, the table gets fewer replicas.
  # - `none`: Talus is not told which host a pod runs on. Use this to try Talus on a single host.
  spread: required
  nodeSelector: {}
  tolerations: []
  annotations: {}

pm:
  # Whether PM runs in its own pods instead of inside the nodes. With null, an existing release keeps its current mode,
  # and a new release uses the built-in PM unless `replicas` or `config.metadata` below require PM pods.
  #
  # Tools that render the chart without cluster access cannot detect the current mode. For them, null means true if
  # `auth.existingSecret` is set, so set this to false for a new release.
  #
  # With the built-in PM, only `config` below is used, and it is applied to the nodes.
  enabled: null
  # More than one replica requires etcd. One of the replicas is elected leader.
  replicas: 1
  # Any PM setting, for example `metadata: etcd://etcd-0:2379,etcd-1:2379,etcd-2:2379/talus`.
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
