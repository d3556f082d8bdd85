// Package evidence defines the snapshot in which a cause is sought: the entities, changes and sampled traces around a fault. A
// bundle is the stored form of a snapshot.
//
// All times are event times. A snapshot is not modified after it is built and may be shared between
// goroutines.
package evidence

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// Time is a point in time, in milliseconds since the Unix epoch. Zero means unset.
type Time int64

// TimeOf converts t, truncating it to milliseconds.
func TimeOf(t time.Time) Time { return Time(t.UnixMilli()) }

// UTC converts t to a time.Time.
func (t Time) UTC() time.Time { return time.UnixMilli(int64(t)).UTC() }

// Add returns t+d.
func (t Time) Add(d time.Duration) Time { return t + Time(d.Milliseconds()) }

// Sub returns t-u.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t-u) * time.Millisecond }

// Range is a time range that excludes its start and includes its end, as in PromQL.
type Range struct {
	Start Time `json:"start"`
	End   Time `json:"end"`
}

// Contains reports whether t is in r.
func (r Range) Contains(t Time) bool { return t > r.Start && t <= r.End }

// Overlaps reports whether r and o have a time in common.
func (r Range) Overlaps(o Range) bool { return r.Start < o.End && o.Start < r.End }

// Select returns the part of sorted times that is in r.
func (r Range) Select(times []Time) []Time {
	from, to := (&Series{Times: times}).Bounds(r)
	return times[from:to]
}

// Duration returns the length of r.
func (r Range) Duration() time.Duration { return r.End.Sub(r.Start) }

// Window is the time of a suspected fault and the normal time to compare it with.
type Window struct {
	Fault Range `json:"fault"`
	// Baseline is sorted and excludes other incidents.
	Baseline []Range `json:"baseline"`
}

// InBaseline reports whether t is in the baseline of w.
func (w Window) InBaseline(t Time) bool {
	return slices.ContainsFunc(w.Baseline, func(r Range) bool { return r.Contains(t) })
}

// History is the time before a fault with which it is usually compared.
const History = 15 * time.Minute

// Snapshot describes the system of one tenant over a time range.
type Snapshot struct {
	// Range is the time to explain. Series, traces and changes may precede it, with gaps.
	Range Range `json:"range"`
	// Complete is the time up to which missing data can be attributed to its sender instead of a
	// backlog or an export interval.
	Complete Time `json:"complete"`
	// Entities is sorted by ID.
	Entities []Entity `json:"entities"`
	// Edges is the call graph, from spans or from metrics that name a peer. It may be empty or have
	// cycles.
	Edges []Edge `json:"edges,omitempty"`
	// Series shows when each instance has sent spans. A bundle of format 9 or earlier has all series.
	Series []Series `json:"series,omitempty"`
	// Traces is a sample of the stored traces, spread over time and sorted by start.
	Traces []Trace `json:"traces,omitempty"`
	// Changes is sorted by time.
	Changes []Change `json:"changes,omitempty"`
	// Edits and Problems are the reports of the Kubernetes watcher, sorted by time.
	Edits    []Edit    `json:"edits,omitempty"`
	Problems []Problem `json:"problems,omitempty"`
	// Warnings describes evidence that was unavailable or truncated.
	Warnings []string `json:"warnings,omitempty"`
	// Parameters holds the rest of a bundle, which the diagnosis service encodes.
	Parameters []byte `json:"parameters,omitempty"`

	// Only a bundle of format 9 or earlier has the remaining fields.

	// Entries is the request ledger, sorted by entity and operation.
	Entries   []Entry    `json:"entries,omitempty"`
	Templates []Template `json:"templates,omitempty"`
	// Earlier has the same time on earlier days.
	Earlier []Earlier `json:"earlier,omitempty"`
	// AttributesSince, if set, is the start before which traces may lack their attributes.
	AttributesSince Time `json:"attributesSince,omitempty"`
	// Drops has the periods in which the SDK of a service reported that it dropped spans.
	Drops []Drop `json:"drops,omitempty"`
}

// Drop is a period in which an instance of a service dropped spans.
type Drop struct {
	Entity string `json:"entity"`
	Range  Range  `json:"range"`
}

// Earlier holds series of a snapshot's tenant from a whole number of days before it. They cover Range,
// and the onsets of incidents that began before it.
type Earlier struct {
	Lag      time.Duration `json:"lag"`
	Range    Range         `json:"range"`
	Entities []Entity      `json:"entities"`
	Series   []Series      `json:"series"`
}

// EntityKind is the type of an entity.
type EntityKind string

// The entity kinds.
const (
	Service  EntityKind = "service"
	Database EntityKind = "database"
	Queue    EntityKind = "queue"
	External EntityKind = "external"
	Host     EntityKind = "host"
)

// Entity is a candidate cause. Its ID has the format of entity.Service.ID.
type Entity struct {
	ID        string     `json:"id"`
	Kind      EntityKind `json:"kind"`
	Instances []Instance `json:"instances,omitempty"`
	// Namespace and Cluster locate the entity in Kubernetes. Each is empty if it is unknown or not unique.
	Namespace string `json:"namespace,omitempty"`
	Cluster   string `json:"cluster,omitempty"`
	// WorkloadKind is the kind of the Kubernetes controller that sends its spans, or empty if it is unknown.
	WorkloadKind string `json:"workloadKind,omitempty"`
	// Criticality is the service.criticality of its latest telemetry, or empty.
	Criticality string `json:"criticality,omitempty"`
}

// Instance is a replica of a service.
type Instance struct {
	ID      string `json:"id"`
	Version string `json:"version,omitempty"`
	Host    string `json:"host,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// Seen covers the telemetry of the instance in the snapshot.
	Seen Range `json:"seen"`
}

// Edge is a dependency between two entities.
type Edge struct {
	Caller string `json:"caller"`
	Callee string `json:"callee"`
	// Async is true for messaging, where the caller does not wait for the callee.
	Async bool `json:"async,omitempty"`
}

// Trace is a stored trace.
type Trace struct {
	ID    string `json:"id"`
	Start Time   `json:"start"`
	// Weight is the inverse of the probability with which the trace was stored and then selected
	// for the snapshot.
	Weight float64 `json:"weight"`
	// Dropped is true if a sampling policy has dropped the trace, so that it cannot serve as an example.
	Dropped bool `json:"dropped,omitempty"`
	// Spans lists parents before their children.
	Spans []Span `json:"spans,omitempty"`
	// Logs is sorted by time. Only bundles up to format 8 have it.
	Logs []Log `json:"logs,omitempty"`
}

// Log is a log record of a trace.
type Log struct {
	// Template is an index into Snapshot.Templates.
	Template int `json:"template"`
	// Span is an index into Trace.Spans, or -1.
	Span int `json:"span"`
	// Offset is the time since Trace.Start.
	Offset time.Duration `json:"offset"`
}

// Span is the part of a span that diagnosis uses.
type Span struct {
	// Parent is an index into Trace.Spans, or -1.
	Parent   int    `json:"parent"`
	Entity   string `json:"entity"`
	Instance string `json:"instance,omitempty"`
	Name     string `json:"name"`
	// Kind is the OTLP span kind. Some senders leave it unspecified.
	Kind int `json:"kind,omitempty"`
	// Peer is the entity that an outgoing call addresses, if known, even if it did not respond.
	Peer string `json:"peer,omitempty"`
	// Offset is the time since Trace.Start.
	Offset   time.Duration `json:"offset"`
	Duration time.Duration `json:"duration"`
	// Critical is the self time of the span on the critical path.
	Critical time.Duration `json:"critical,omitempty"`
	// Connect is true if the span waits for a new or pooled connection.
	Connect bool `json:"connect,omitempty"`
	Failed  bool `json:"failed,omitempty"`
	// Error is the exception, status message, error type or response code of a failed span. If
	// Failed is false, it is the response code of a rejected request, such as "HTTP 403", or empty.
	Error string `json:"error,omitempty"`
	// Frame is the frame of application code in which the exception of a failed span arose, if it is known.
	Frame string `json:"frame,omitempty"`
	// URL is that of an HTTP call, without its user, its query and the identifiers in its path.
	URL string `json:"url,omitempty"`
	// Denied is true if the response refuses the credentials of the caller.
	Denied bool `json:"denied,omitempty"`
	// Query is the statement of a database call without its literals, or else its operation and collection.
	Query string `json:"query,omitempty"`
	// Orphan is true if the span has a parent that did not arrive.
	Orphan bool `json:"orphan,omitempty"`
	// Marks is zero for ordinary work. Excluded and abandoned spans are never Failed.
	Marks spanclass.Marks `json:"marks,omitempty"`
	// Attributes has those that may define a cohort. They are read only while requests are harmed.
	Attributes []Attribute `json:"attributes,omitempty"`
}

// FlagPrefix precedes the name of a feature flag in Attribute.Key. The value is then the variant.
const FlagPrefix = "feature_flag."

// Attribute is an attribute of a span, of its events or of its resource.
type Attribute struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	// Resource is true for a resource attribute. Only the span that enters a process has those.
	Resource bool `json:"resource,omitempty"`
}

// Template is a log template of an entity. Its rate is a Series with the signal LogRecords.
type Template struct {
	ID     string `json:"id"`
	Entity string `json:"entity"`
	Text   string `json:"text"`
	// Severity is the OTLP severity number.
	Severity int `json:"severity,omitempty"`
	// Example is the text of one record.
	Example string `json:"example,omitempty"`
}

// ChangeKind is the type of a change.
type ChangeKind string

// The change kinds.
const (
	Deploy  ChangeKind = "deploy"
	Config  ChangeKind = "config"
	Flag    ChangeKind = "flag"
	Restart ChangeKind = "restart"
	Scale   ChangeKind = "scale"
	// Event is any other Kubernetes event, such as an eviction.
	Event ChangeKind = "event"
)

// IsEdit reports whether a change of kind k alters code or configuration.
func (k ChangeKind) IsEdit() bool { return k == Deploy || k == Config || k == Flag }

// Change is an event that may explain an incident.
type Change struct {
	Time     Time       `json:"time"`
	Kind     ChangeKind `json:"kind"`
	Entity   string     `json:"entity"`
	Instance string     `json:"instance,omitempty"`
	// Version and Previous are set for a deploy.
	Version  string `json:"version,omitempty"`
	Previous string `json:"previous,omitempty"`
	// URL is the web page of the deployed commit, and CompareURL the one that compares it with that of Previous. Each
	// is empty if it is unknown.
	URL        string `json:"url,omitempty"`
	CompareURL string `json:"compareUrl,omitempty"`
	// Reason is the reason of a Kubernetes event, such as OOMKilling.
	Reason      string `json:"reason,omitempty"`
	Description string `json:"description,omitempty"`
	// Count is how often a Kubernetes event has occurred so far, or 0 if that is unknown.
	Count int64 `json:"count,omitempty"`
	// Actor is the user who reported the change. It is empty for changes found in telemetry.
	Actor string `json:"actor,omitempty"`
	// Edit is set by the analysis for a change that stands for an edit.
	Edit *Edit `json:"edit,omitempty"`
}
