# docs/kubernetes.md in the source of Postrider has examples.

# Each database gets its own Deployment and migration Job. An entry can also set any value below, except `prometheus`.
# Maps are merged, and lists are replaced.
databases: []
# - name: eu                                  # names its objects, and is the label `database` of its metrics
#   url: { secret: eu-database, key: url }    # the postgresql:// URL
#   ownerUrl: { secret: eu-owner, key: url }  # optional: the URL for the migration, if another role owns the tables
#   certificates: eu-certificates             # optional: a Secret to mount at /etc/postrider/database, for the URLs
#   host: eu.postrider.example                # optional: the host name of an Ingress for the public paths

image:
  # Required. `make image` builds the image; push it to your registry.
  repository: ""
  # Default: the chart's appVersion. `TAG@sha256:…` pins a digest.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The settings of `postrider serve`, by the names of their variables. Everyone who may read pods can read them.
settings: {}
#   POSTRIDER_ISSUER: https://id.example

# Secrets whose keys become the files of /etc/postrider/credentials, such as signing.pem and webhook.key. An entry has
# `name`, and `items` to choose or rename keys.
secrets: []

# Serves /admin. It opens by a link from `postrider admin-link`, or by a password if one of the Secrets has the key
# admin-credentials.
adminPage: false
# Use "[::]" in a cluster without IPv4.
listenAddress: 0.0.0.0

replicas: 2
disruptionBudget:
  enabled: true
  maxUnavailable: 1
# Longer than POSTRIDER_SHUTDOWN_DEADLINE (15 s) by 10 s or more.
terminationGracePeriodSeconds: 30

resources:
  requests: { cpu: 100m, memory: 128Mi }
  limits: { memory: 512Mi }

migration:
  # Runs `postrider migrate` before each installation and upgrade. The Job gets `settings` and `env`, but not `secrets`.
  # If `env` is set, it also mounts `volumes`. It runs before Helm creates the release's other objects, so at the first
  # installation it mounts a persistent volume claim only if `env` names a path in that claim.
  enabled: true
  # Kubernetes ends the Job after this time. The next one goes on where it stopped.
  activeDeadlineSeconds: 7200
  # Replaces `env` for the Job.
  # env: []

# /metrics and /health have no authentication, and share the port with the public paths.
networkPolicy:
  enabled: true
  # The peers that may connect, as in a NetworkPolicy. Default: the pods of this namespace. An empty list admits none.
  from:
    - podSelector: {}

# For databases with a `host`.
ingress:
  className: ""
  annotations: {}
  # The Secret with the certificate. Default: the controller's own.
  tlsSecret: ""

# Needs the recording rules and an adapter for external metrics. It replaces `replicas`.
# The backlog is the queue depth of the channels where half of the attempts start more than 5 s late. Deliveries that
# are held or wait for a retry do not make a channel late. When you switch autoscaling on, a Deployment falls to one
# replica until the autoscaler has raised it to minReplicas.
# It does not help a backlog for one slow receiver: see docs/kubernetes.md.
autoscaling:
  enabled: false
  minReplicas: 2
  # Each replica holds connections to the database: see docs/scaling.md.
  maxReplicas: 4
  backlogPerReplica: 5000

# Needs the Prometheus Operator.
prometheus:
  podMonitor: false
  # The rules cover all of Postrider's metrics in that Prometheus. If it scrapes several releases of the chart, switch
  # them on in one, and use each database's name only once.
  rules: false
  # The labels by which your Prometheus selects both.
  labels: {}
  # The URL at which you publish the source of Postrider. It goes before each alert's runbook_url.
  sourceUrl: ""

# For the container of `serve`.
args: []
volumeMounts: []
volumes: []

# For the pods of `serve` and of the migration.
env: []
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65534
  runAsGroup: 65534
  fsGroup: 65534
  seccompProfile: { type: RuntimeDefault }
