package fact

// Symptom is the kind of a fact. The knowledge base refers to symptoms by these names.
type Symptom string

// Symptoms of an entity.
const (
	Latency     Symptom = "latency"
	Errors      Symptom = "errors"
	TrafficUp   Symptom = "traffic_up"
	TrafficDown Symptom = "traffic_down"
	Silence     Symptom = "silence"
	SelfTime    Symptom = "self_time"
	OwnErrors   Symptom = "own_errors"
	CPU         Symptom = "cpu"
	Memory      Symptom = "memory"
	Disk        Symptom = "disk"
	Lag         Symptom = "lag"
	Metric      Symptom = "metric"       // a metric of no known class deviates
	LostContext Symptom = "lost_context" // the callees of the entity start new traces
	CodePath    Symptom = "code_path"    // requests skip a call
	ErrorLogs   Symptom = "error_logs"
	PoolTimeout Symptom = "pool_timeout" // an error says that a pool had no connection in time
	Network     Symptom = "network"      // packet loss, retransmissions or round-trip time
)

// Symptoms of the calls from Fact.Caller to Fact.Entity.
const (
	CallLatency Symptom = "call_latency"
	CallErrors  Symptom = "call_errors"
	Transit     Symptom = "transit"
	PoolWait    Symptom = "pool_wait"
	Unanswered  Symptom = "unanswered" // calls fail without a span from the peer
)

// States that the analysis treats specially. The knowledge base defines the others.
const (
	// Stopped means that an entity was scaled to zero, finished, drained or suspended. It explains silence.
	Stopped Symptom = "stopped"
	// NodeNotReady explains the states of the services on a node.
	NodeNotReady Symptom = "node_not_ready"
	// FailedScrapes is expected of a stopped entity, as NodeNotReady is.
	FailedScrapes Symptom = "failed_scrapes"
	// FailedJob and MissedJob are expected of a suspended CronJob.
	FailedJob Symptom = "failed_job"
	MissedJob Symptom = "missed_job"
	// Unreachable means that an exporter cannot connect to the system that it monitors.
	Unreachable Symptom = "unreachable"
)

// Symptoms that a comparison with the baseline or a change shows.
const (
	FailedCalls   Symptom = "failed_calls"
	Unfinished    Symptom = "unfinished"
	MoreCalls     Symptom = "more_calls"
	ShortTimeout  Symptom = "short_timeout" // the calls of the entity time out within their usual time
	NewAddress    Symptom = "new_address"
	Restart       Symptom = "restart"
	Working       Symptom = "working"
	HeldLocks     Symptom = "held_locks"
	InProgress    Symptom = "in_progress"
	NewVersion    Symptom = "new_version"
	NewConfig     Symptom = "new_config"
	SomeInstances Symptom = "some_instances"
	OneNode       Symptom = "one_node"
)
