# docs/kubernetes.md has examples. Every value except image and brokers can be null.

image: # Required: minikafka's default image, as NAME:TAG or as {repository: NAME, tag: TAG}
jobImage: # Image of the chart's Jobs, if it differs
imagePullPolicy: IfNotPresent
imagePullSecrets: [] # [{name: ...}]
fullnameOverride: "" # Name of the objects. Default: the release name

brokers: 3
moveData: false # Each upgrade drains the brokers that it removes, and balances the cluster
moveThrottle: # Bytes per second and broker for those moves, such as 20M. Default: no limit

# The quorum, the mode and the cluster id cannot change after the first installation.
controllers:
  count: 3
  dedicated: false # If false, the first brokers are also the controllers
  storageSize: 2Gi # Volume size of a dedicated controller
zookeeperConnect: "" # HOST:PORT,.../PATH of an existing ensemble selects ZooKeeper mode
clusterId: "" # Default: derived from the namespace and the name

storage:
  size: 10Gi
  className: "" # Default: the cluster's default class

config: {} # Properties of server.properties
topics: [] # [{name: orders, partitions: 6, replicas: 3, config: {retention.ms: 86400000}}]

tls:
  secretName: "" # A Secret with tls.crt, tls.key and ca.crt
scram:
  secretName: "" # A Secret that maps user names to passwords, including the user `nodes`

zookeeper: # Secrets for a secured ensemble
  caSecretName: "" # Has ca.crt, and enables TLS
  certificateSecretName: "" # Has tls.crt and tls.key, the brokers' client certificate
  loginSecretName: "" # Has username and password, for SASL DIGEST-MD5

networkPolicy:
  enabled: false # Closes the ports between the nodes to all other pods
  clients: [] # Who can use port 9092, as in a NetworkPolicy's `from`. Default: everyone

external:
  type: "" # NodePort or LoadBalancer
  host: "" # Advertised host, in which {id} is the broker id. Default for NodePort: the node's address
  firstNodePort: 31090 # Broker N uses this port plus N
  annotations: {} # For each broker's Service, also with {id}
  loadBalancerSourceRanges: []
  allowUnauthenticated: false # Needed without scram, client certificates or source ranges

serviceMonitor:
  enabled: false
  labels: {}

dev:
  enabled: false # One pod of `minikafka dev`, without a persistent volume
  controlApi: false # Lets anyone who can reach the pod inject faults and reset the data

dashboard:
  enabled: false # It has the rights of the nodes
  allowChanges: false
  passwordSecretName: "" # A Secret with the key `password`, for the user `admin`. Without it, only `kubectl port-forward` reaches the dashboard
  schemaRegistryUrl: ""

resources:
  requests: { cpu: 100m, memory: 256Mi }
  limits: { memory: 1Gi }
env: [] # More environment variables, in Kubernetes' format
serviceAccountName: "" # An existing account. Its token is not mounted
priorityClassName: ""
podLabels: {}
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
nodeSelector: {}
tolerations: []
affinity: {} # Default: prefer a different node for each pod
requireZoneSpread: false # If true, a pod stays pending instead of unbalancing the zones
terminationGracePeriodSeconds: 60 # Moving the leaders takes at most 5 s. The rest is for flushing the logs
