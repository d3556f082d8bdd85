// Package spanseries defines the series that assembly derives from spans and the metric store
// holds, and computes rate, errors and duration from their increments. Service statistics, the service
// graph, the span metrics in PromQL, anomaly detection and diagnosis all read these series, so they agree.
//
// A span is counted in the window of its end time, weighted by its adjusted count. Histograms of
// requests and calls also have the labels Excluded, Abandoned and LongRunning.
package spanseries

// Schema is the native histogram schema of all durations: 16 buckets per power of two. It is the
// coarsest one whose quantiles are within the 5 % that the API guarantees.
const Schema = 4

// Histograms of durations in seconds.
const (
	// Spans covers all spans, by Service, Version, SpanName, SpanKind and StatusCode.
	// A request that failed without an error status also has the label Failed.
	// The requests of a service are its server and consumer spans without the label Auxiliary.
	Spans = "triflow_span_duration_seconds"
	// InstanceRequests covers requests, by Service, Instance, Version, Host, Zone and Failed.
	InstanceRequests = "triflow_instance_request_duration_seconds"
	// SelfTime is the time that a request spent outside its outgoing calls, by Service, OwnError
	// and Root.
	SelfTime = "triflow_request_self_time_seconds"
	// EdgeClient covers all calls as the caller measured them, or the callee if there is no client
	// span. Like the other edge series, it has the labels Client, ClientKind, Server, ServerKind,
	// Connection and Failed.
	EdgeClient = "triflow_edge_client_duration_seconds"
	// EdgeServer covers the calls that have a server span, as the callee measured them.
	EdgeServer = "triflow_edge_server_duration_seconds"
	// EdgeTransit is network and queueing time: the client's duration minus the server's, or the
	// delay between publishing a message and processing it.
	EdgeTransit = "triflow_edge_transit_duration_seconds"
	// EdgeConnect is the time spent waiting for a pooled or new connection. These are not calls,
	// but a failed wait that prevented a query is also in EdgeClient.
	EdgeConnect = "triflow_edge_connect_duration_seconds"
)

// Counters of seconds, spread over the windows during which a request ran. They are labeled by
// Service, by Service and SpanName, or by Client and Server.
const (
	// InFlight sums the time of all requests. Its rate is the mean concurrency.
	InFlight = "triflow_in_flight_seconds_total"
	// Busy is the time with at least one request in flight. Its rate, capped at 1 in each window, is
	// the utilization.
	Busy = "triflow_busy_seconds_total"
)

// Counters of w·(w-1) over spans with adjusted count w, which estimates the variance that upstream
// sampling adds to a count (Horvitz and Thompson 1952). Unsampled traffic does not create them.
const (
	// RequestVariance covers requests, by Service.
	RequestVariance = "triflow_request_sampling_variance_total"
	// EdgeVariance covers the calls in EdgeClient and has the same labels.
	EdgeVariance = "triflow_edge_sampling_variance_total"
)

// The request ledger. An entry is a request, job or message that someone waits for. All series have
// its Service, SpanName and SpanKind, and count it in the window of its end.
const (
	// Entries is a histogram of the durations of entries in seconds, which also has the label Failed.
	// The duration of a message includes its time in the queue.
	Entries = "triflow_entry_duration_seconds"
	// ChargedSeconds divides the durations of entries by Owner, OwnerKind, Part, Client and Failed.
	// Its sum is that of Entries without the labels Excluded and LongRunning.
	ChargedSeconds = "triflow_charged_seconds_total"
	// ChargedCalls counts the requests, calls and waits of the same entries, with the same labels.
	ChargedCalls = "triflow_charged_calls_total"
	// ChargedEntries counts the entries that did not succeed, by Outcome and by the Owner, OwnerKind,
	// Part and Client that are responsible.
	ChargedEntries = "triflow_charged_entries_total"
)

// Values of the label Part, which says how an owner took part in an entry.
const (
	// PartSelf is the time in which a service handled a request and waited for none of its traced calls.
	PartSelf = "self"
	// PartTransit is the time of a call from Client outside the span of the service that answered it.
	PartTransit = "transit"
	// PartPool is the time for which Client waited for a pooled or new connection to the owner.
	PartPool = "pool"
	// PartQueue is the time for which a message from Client waited for the owner.
	PartQueue = "queue"
	// PartDependency is the time of a call from Client for which the owner sent no span. If the callee
	// is unknown, the owner is the client.
	PartDependency = "dependency"
)

// Values of the label Outcome.
const (
	// OutcomeFailed is charged once for each entry that failed.
	OutcomeFailed = "failed"
	// OutcomeRejected is charged once for each entry that was refused as the caller's mistake.
	OutcomeRejected = "rejected"
	// OutcomeDegraded is charged once for each entry that reports success although a call or step failed, and no
	// retry repaired it.
	OutcomeDegraded = "degraded"
	// OutcomeUnfinished is charged to each usual consumer of a message of the entry, and to the usual
	// backend of a proxy, that has no span for it. It is retracted when that span arrives, unless the
	// message has waited for longer than eventtime.ExportDelay.
	OutcomeUnfinished = "unfinished"
)

// Label names.
const (
	// Service, Client and Server hold service IDs; see entity.Service. For dependencies, see
	// entity.Resource.ResolvePeer.
	Service = "service_id"
	Client  = "client_id"
	Server  = "server_id"
	// Instance, Version, Host and Zone are as in entity.Resource.
	Instance = "service_instance_id"
	Version  = "service_version"
	Host     = "host"
	Zone     = "zone"
	// SpanKind and StatusCode hold OTLP enum names, such as SPAN_KIND_SERVER and STATUS_CODE_ERROR.
	SpanName   = "span_name"
	SpanKind   = "span_kind"
	StatusCode = "status_code"
	// ClientKind and ServerKind are "database", "queue" or "external", and absent for a service.
	ClientKind = "client_kind"
	ServerKind = "server_kind"
	// Connection is "database", "messaging_system" or "virtual_node", and absent for a synchronous
	// call between services.
	Connection = "connection_type"
	// Owner is the ID of a service or dependency, and OwnerKind is like ServerKind.
	Owner     = "owner_id"
	OwnerKind = "owner_kind"
	Part      = "part"
	Outcome   = "outcome"
)

// Names of labels that are either True or absent.
const (
	Failed = "failed"
	// OwnError marks a request that failed although none of its calls did.
	OwnError = "own_error"
	// Auxiliary marks a consumer span that is not a request, such as the receive span of a message
	// that also has a process span.
	Auxiliary = "auxiliary"
	// Root marks a request that started its trace.
	Root = "root"
	// Excluded, Abandoned and LongRunning are the spanclass.Marks. They do not change Failed or
	// StatusCode.
	Excluded    = "excluded"
	Abandoned   = "abandoned"
	LongRunning = "long_running"
)

// Label values.
const (
	True = "true"
	// Overflow replaces values beyond a cardinality limit.
	Overflow = "other"
)
