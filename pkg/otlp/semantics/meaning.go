// Package semantics determines the meaning of a metric series from a table in YAML.
//
// The table lists well-known metrics by exact name. The meaning of any other metric is guessed from
// the words of its name. docs/how-to/knowledge-base.md#telling-triflow-what-a-metric-means describes the format.
package semantics

import (
	"slices"
	"strings"
	"time"
)

// Class is the quantity that a series measures.
type Class string

// The classes.
const (
	Unknown      Class = "unknown"
	Latency      Class = "latency"
	Errors       Class = "errors"
	Availability Class = "availability"
	Traffic      Class = "traffic"
	CPU          Class = "cpu"
	Memory       Class = "memory"
	Disk         Class = "disk"
	Network      Class = "network"
	Pool         Class = "pool"
	Lag          Class = "lag"
	// Status is compared with the limits of its States, and not with a baseline.
	Status Class = "status"
	// Ignored is a setting, a description or a detail that is no symptom.
	Ignored Class = "ignored"
)

// Direction is the direction of a harmful change.
type Direction string

// The directions.
const (
	Up     Direction = "up"
	Down   Direction = "down"
	Either Direction = "either"
)

// Scope is the object of a resource metric. The zero value is one process or container.
type Scope string

// The scopes.
const (
	// System is the operating system, which may or may not be shared.
	System Scope = "system"
	// Node is a machine that several services share.
	Node Scope = "node"
)

// Role is the part that the value of a label has in identifying the subject of a series.
type Role string

// The roles.
const (
	Service   Role = "service" // a service or a Kubernetes workload
	Namespace Role = "namespace"
	Pod       Role = "pod"
	Host      Role = "host"
	// Address is the URL or the host and port of a checked endpoint or a monitored store.
	Address Role = "address"
	Topic   Role = "topic" // a topic or queue of a broker
	// Peer is the name or address of the called service, in PeerNamespace.
	Peer          Role = "peer"
	PeerNamespace Role = "peer_namespace"
	// Part is a part of a pod, such as a container or a device. See Meaning.Measure.
	Part Role = "part"
)

// Properties is the part of a meaning that all series of a metric share.
type Properties struct {
	Class   Class     `yaml:"class"`
	Harmful Direction `yaml:"harmful"`
	// Unit applies if the metric has none, as those of Prometheus exporters do.
	Unit string `yaml:"unit"`
	// MinChange is the smallest change that matters, in Unit. For a counter it is per second.
	MinChange float64 `yaml:"min_change"`
	// Capacity is the value at which a resource is fully used or all requests fail, or 0.
	Capacity float64 `yaml:"capacity"`
	// Quantile is the quantile of a latency. It is 0 for a mean or an unspecified statistic.
	Quantile float64 `yaml:"quantile"`
	// Counter is true if the values are cumulative, even if they arrive as a gauge.
	Counter bool `yaml:"counter"`
	// PerSecond is true if a gauge is a rate, as opposed to a count per export interval.
	PerSecond bool `yaml:"per_second"`
	// Client is true if the series describes outgoing calls.
	Client bool `yaml:"client"`
	// Indirect is true if the series also changes for reasons unrelated to its class, as the size of
	// the page cache or the number of open connections does.
	Indirect bool `yaml:"indirect"`
	// Locks is true if the series counts the locks of a database that block queries, or the waits for them.
	Locks bool `yaml:"locks"`
	// Sum is true if only the sum over the label sets is meaningful, as for the regions of a heap.
	Sum   bool  `yaml:"sum"`
	Scope Scope `yaml:"scope"`
	// Exporter is set if the sender only monitors something else: a database or messaging system as
	// client spans name it, or "host", "cluster" or "endpoint". The metrics of such a sender that
	// have no Exporter describe the exporter itself.
	Exporter string `yaml:"exporter"`
	// Heartbeat is true if the exporter reports the metric whenever it reaches its subject, whichever
	// tables, queues or clients that has.
	Heartbeat bool `yaml:"heartbeat"`
	// InProgress is true if a gauge counts the requests or statements that a server is handling, including blocked ones.
	InProgress bool `yaml:"in_progress"`
}

// Meaning is the interpretation of one series. It must not be modified.
type Meaning struct {
	Properties
	// Metric is the name of the metric in the table. For a guess, it is the name of the series without
	// that of its service.
	Metric string
	// Reference is the documentation or the user's file that defines the metric. It is empty for a guess.
	Reference string
	// Subject has the label values that name the entity of the series. The resource of the series
	// supplies the roles that are absent.
	Subject map[Role]string
	// HasOutcome is true if the labels separate failed from other requests. Failed is true for the former.
	HasOutcome, Failed bool
	// States has the bad states whose labels match the series.
	States []*State

	partLabels []string
}

// Measure returns the attributes that stay the same when the pod or container of a series is replaced.
// These are the labels with the role Part or, if the metric has none, all but the name of the pod.
// The result may be attributes itself.
func (m *Meaning) Measure(attributes map[string]string) map[string]string {
	pod := m.Subject[Pod]
	if pod == "" {
		return attributes
	}

	measure := map[string]string{}
	for key, value := range attributes {
		isStable := value != pod
		if len(m.partLabels) > 0 {
			isStable = slices.ContainsFunc(m.partLabels, func(label string) bool { return Normalize(label) == Normalize(key) })
		}
		if isStable {
			measure[key] = value
		}
	}
	return measure
}

// Guessed reports whether the meaning rests on the words of a name. Such a series cannot confirm a cause.
func (m *Meaning) Guessed() bool { return m.Reference == "" }

// GobEncode encodes nothing, because the reader of a series resolves its meaning again.
func (*Meaning) GobEncode() ([]byte, error) { return nil, nil }

// GobDecode leaves the meaning without a class.
func (*Meaning) GobDecode([]byte) error { return nil }

// State is a condition on the values of a series that is bad regardless of any baseline.
type State struct {
	// Symptom names a symptom of the knowledge base.
	Symptom string `yaml:"symptom"`
	// Where selects the series that match all patterns.
	Where Patterns `yaml:"where"`
	// Of divides the value by the sum of a metric over the series with the same subject and the same
	// labels, except for those in Where.
	Of string `yaml:"of"`
	// Minus subtracts a metric from the value. Its series are selected as those of Of are.
	Minus string `yaml:"minus"`
	// On, if not nil, lists the labels that the series of other metrics must share, instead of all of
	// them. With IncreaseOver, a series continues the earlier ones that share these labels.
	On []string `yaml:"on"`
	// Age replaces a Unix time in seconds by the seconds that have passed since then.
	Age bool `yaml:"age"`
	// IncreaseOver replaces the value by its increase over this period.
	IncreaseOver time.Duration `yaml:"increase_over"`
	// Above and Below are exclusive limits. The state is present if the value passes all that are set.
	Above *float64 `yaml:"above"`
	Below *float64 `yaml:"below"`
	// ZeroWithin also requires that the value falls steadily and would reach zero in this time.
	ZeroWithin time.Duration `yaml:"zero_within"`
	// FullWithin also requires that a ratio rises steadily and would reach 1 in this time.
	FullWithin time.Duration `yaml:"full_within"`
	// UnlessIdle is for the seconds since the last event. The condition does not hold while they grow
	// as fast as the clock, because there may be no events.
	UnlessIdle bool `yaml:"unless_idle"`
	// For is the time for which the condition must hold.
	For time.Duration `yaml:"for"`
	// Unless lists metrics with the same subject and labels. The state begins only while all are 0.
	Unless Names `yaml:"unless"`
	// Until restricts the state to the Jobs of a CronJob. It ends when one of these metrics is above 0
	// for a later Job. A metric of the CronJob itself is the Unix time of its last success.
	Until Names `yaml:"until"`
	// Unchanged lists metrics of the same subject. For starts again when one of them changes.
	Unchanged []string `yaml:"unchanged"`
	// During names the symptom of another state that the entity must have at the same time.
	During string `yaml:"during"`
}

// Operands returns the names of the other metrics that s reads.
func (s *State) Operands() []string {
	names := slices.Concat([]string{s.Of, s.Minus}, s.Unless, s.Until, s.Unchanged)
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// SecondsPer returns the length of a unit of time, or 0 for any other unit.
func SecondsPer(unit string) float64 { return builtIn().words.Seconds[strings.ToLower(unit)] }

// Operation returns the route or method that the attributes of a request metric name, or "". The keys
// are those of the semantic conventions, the span metrics connector and common Prometheus libraries.
func Operation(attributes map[string]string) string {
	for _, key := range []string{"http.route", "http_route", "rpc.method", "rpc_method", "grpc_method", "span.name", "span_name", "route", "uri", "handler"} {
		if value := attributes[key]; value != "" {
			return value
		}
	}
	return ""
}
