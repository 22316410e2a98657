# The defaults of this release's chart, which `helm upgrade --reuse-values` keeps.
databases: []
image:
  repository: ""
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
settings: {}
secrets: []
adminPage: false
listenAddress: 0.0.0.0
replicas: 2
disruptionBudget:
  enabled: true
  maxUnavailable: 1
terminationGracePeriodSeconds: 30
resources:
  requests: { cpu: 100m, memory: 128Mi }
  limits: { memory: 512Mi }
migration:
  enabled: true
  activeDeadlineSeconds: 7200
networkPolicy:
  enabled: true
  from:
    - podSelector: {}
ingress:
  className: ""
  annotations: {}
  tlsSecret: ""
autoscaling:
  enabled: false
  minReplicas: 2
  maxReplicas: 4
  backlogPerReplica: 5000
prometheus:
  podMonitor: false
  rules: false
  labels: {}
  sourceUrl: ""
args: []
volumeMounts: []
volumes: []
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
