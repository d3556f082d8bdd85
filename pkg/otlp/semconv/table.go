package semconv

// The attributes.
const (
	ServiceName Attribute = iota + 1
	ServiceNamespace
	ServiceVersion
	ServiceInstanceID
	ServiceCriticality
	DeploymentEnvironment
	SDKLanguage
	SDKName
	SDKVersion
	RepositoryURL
	Revision
	AvailabilityZone
	HostID
	HostName
	HostIP
	HostMAC
	ContainerID
	ContainerName
	ProcessID
	ParentProcessID
	ExecutableName
	ScopeName
	SessionID
	ThreadID
	ThreadName

	K8sClusterName
	K8sClusterUID
	K8sNodeName
	K8sNamespaceName
	K8sDeploymentName
	K8sStatefulSetName
	K8sDaemonSetName
	K8sReplicaSetName
	K8sCronJobName
	K8sJobName
	K8sPodName
	K8sPodUID
	K8sPodIP
	K8sPodStartTime
	K8sContainerName
	K8sLastTerminatedReason
	K8sVolumeClaimName
	K8sVolumeName
	K8sVolumeType

	PeerService
	ServerAddress
	ServerPort
	OwnServerAddress
	ClientPort
	PeerAddress
	PeerPort
	LocalAddress
	LocalPort
	ProtocolName

	URLFull
	URLScheme
	URLPath
	URLQuery
	URLTemplate
	HTTPMethod
	HTTPRoute
	HTTPStatusCode
	UserAgent
	GraphQLOperationType
	GraphQLOperationName

	RPCSystem
	RPCMethod
	RPCStatusCode

	DBSystem
	DBCollection
	DBNamespace
	DBOperation
	DBQueryText
	DBQuerySummary
	DBStatusCode
	DBConnectionState

	MessagingSystem
	Destination
	DestinationTemplate
	DestinationTemporary
	DestinationAnonymous
	MessagingOperationType
	MessagingOperationName
	MessageID
	BatchMessageCount

	FlagKey
	FlagVariant
	FlagValue
	FlagReason

	ErrorType
	ExceptionType
	ExceptionMessage
	ExceptionStacktrace
)

// spellings has the keys of each attribute, newest first. It is never modified.
var spellings = [...][]string{
	// Services and their location.
	ServiceName:           {"service.name"},
	ServiceNamespace:      {"service.namespace"},
	ServiceVersion:        {"service.version"},
	ServiceInstanceID:     {"service.instance.id"},
	ServiceCriticality:    {"service.criticality"},
	DeploymentEnvironment: {"deployment.environment.name", "deployment.environment"},
	SDKLanguage:           {"telemetry.sdk.language"},
	SDKName:               {"telemetry.sdk.name"},
	SDKVersion:            {"telemetry.sdk.version"},
	RepositoryURL:         {"vcs.repository.url.full"},
	Revision:              {"vcs.ref.head.revision", "vcs.repository.ref.revision"},
	AvailabilityZone:      {"cloud.availability_zone"},
	HostID:                {"host.id"},
	HostName:              {"host.name"},
	HostIP:                {"host.ip"},
	HostMAC:               {"host.mac"},
	ContainerID:           {"container.id"},
	ContainerName:         {"container.name"},
	ProcessID:             {"process.pid"},
	ParentProcessID:       {"process.parent_pid"},
	ExecutableName:        {"process.executable.name"},
	ScopeName:             {"otel.scope.name"},
	SessionID:             {"session.id"},
	ThreadID:              {"thread.id"},
	ThreadName:            {"thread.name"},

	// Kubernetes.
	K8sClusterName:          {"k8s.cluster.name"},
	K8sClusterUID:           {"k8s.cluster.uid"},
	K8sNodeName:             {"k8s.node.name"},
	K8sNamespaceName:        {"k8s.namespace.name"},
	K8sDeploymentName:       {"k8s.deployment.name"},
	K8sStatefulSetName:      {"k8s.statefulset.name"},
	K8sDaemonSetName:        {"k8s.daemonset.name"},
	K8sReplicaSetName:       {"k8s.replicaset.name"},
	K8sCronJobName:          {"k8s.cronjob.name"},
	K8sJobName:              {"k8s.job.name"},
	K8sPodName:              {"k8s.pod.name"},
	K8sPodUID:               {"k8s.pod.uid"},
	K8sPodIP:                {"k8s.pod.ip"},
	K8sPodStartTime:         {"k8s.pod.start_time"},
	K8sContainerName:        {"k8s.container.name"},
	K8sLastTerminatedReason: {"k8s.container.status.last_terminated_reason"},
	K8sVolumeClaimName:      {"k8s.persistentvolumeclaim.name"},
	K8sVolumeName:           {"k8s.volume.name", "k8s.pod.volume.name"}, // the second is newer than the Go SDK
	K8sVolumeType:           {"k8s.volume.type", "k8s.pod.volume.type"}, // the second is newer than the Go SDK

	// Peers and networks. The spellings peer.hostname and peer.port are from OpenTracing.
	PeerService:      {"server.service.name", "service.peer.name", "peer.service"},
	ServerAddress:    {"server.address", "net.peer.name", "peer.hostname"},
	ServerPort:       {"server.port", "net.peer.port", "peer.port"},
	OwnServerAddress: {"server.address", "net.host.name"}, // on a server span
	ClientPort:       {"client.port"},
	PeerAddress:      {"network.peer.address", "net.sock.peer.addr", "net.peer.ip"},
	PeerPort:         {"network.peer.port", "net.sock.peer.port"},
	LocalAddress:     {"network.local.address", "net.host.ip"},
	LocalPort:        {"network.local.port", "net.host.port"},
	ProtocolName:     {"network.protocol.name", "net.protocol.name"},

	// HTTP. The spelling user_agent is from Envoy.
	URLFull:              {"url.full", "http.url"},
	URLScheme:            {"url.scheme", "http.scheme"},
	URLPath:              {"url.path", "http.target"}, // the older one includes the query
	URLQuery:             {"url.query"},
	URLTemplate:          {"url.template"},
	HTTPMethod:           {"http.request.method", "http.method"},
	HTTPRoute:            {"http.route"},
	HTTPStatusCode:       {"http.response.status_code", "http.status_code"},
	UserAgent:            {"user_agent.original", "http.user_agent", "user_agent"},
	GraphQLOperationType: {"graphql.operation.type"},
	GraphQLOperationName: {"graphql.operation.name"},

	// RPC. A gRPC status is a name or a number. The spelling response_code is from grpc-opentracing,
	// and grpc.status_code from Micrometer and Envoy.
	RPCSystem:     {"rpc.system.name", "rpc.system"},
	RPCMethod:     {"rpc.method"},
	RPCStatusCode: {"rpc.status_code", "rpc.response.status_code", "rpc.grpc.status_code", "rpc.connect_rpc.error_code", "grpc.status_code", "response_code"},

	// Databases. The spelling jdbc.query[0] is from datasource-micrometer 1.2.0.
	DBSystem:          {"db.system.name", "db.system"},
	DBCollection:      {"db.collection.name", "db.sql.table", "db.mongodb.collection"},
	DBNamespace:       {"db.namespace", "db.name"},
	DBOperation:       {"db.operation.name", "db.operation"},
	DBQueryText:       {"db.query.text", "db.statement", "jdbc.query[0]"},
	DBQuerySummary:    {"db.query.summary"},
	DBStatusCode:      {"db.response.status_code"},
	DBConnectionState: {"db.client.connection.state", "db.client.connections.state"},

	// Messaging.
	MessagingSystem:        {"messaging.system.name", "messaging.system"},
	Destination:            {"messaging.destination.name", "messaging.destination", "messaging.source.name"},
	DestinationTemplate:    {"messaging.destination.template"},
	DestinationTemporary:   {"messaging.destination.temporary", "messaging.temp_destination"},
	DestinationAnonymous:   {"messaging.destination.anonymous"},
	MessagingOperationType: {"messaging.operation.type", "messaging.operation"},
	MessagingOperationName: {"messaging.operation.name"},
	MessageID:              {"messaging.message.id", "messaging.message_id"},
	BatchMessageCount:      {"messaging.batch.message_count"},

	// Feature flags.
	FlagKey:     {"feature_flag.key"},
	FlagVariant: {"feature_flag.result.variant", "feature_flag.variant"},
	FlagValue:   {"feature_flag.result.value"},
	FlagReason:  {"feature_flag.result.reason", "feature_flag.evaluation.reason"},

	// Errors.
	ErrorType:           {"error.type"},
	ExceptionType:       {"exception.type"},
	ExceptionMessage:    {"exception.message"},
	ExceptionStacktrace: {"exception.stacktrace"},
}
