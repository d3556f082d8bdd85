package instrumentation

import (
	"maps"
	"regexp"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// Kind is the part that a span has in its service.
type Kind int

const (
	// Other is any span without another kind.
	Other Kind = iota
	// Request is a server span.
	Request
	// Job is a consumer span, or an internal span with which the work of a service starts.
	Job
	// Call is a client span of a request to a service or an external API.
	Call
	// Query is a client span of a call to a database.
	Query
	// Send is a span that sends a message to a queue.
	Send
)

// Span holds the properties of a span that the rules examine.
type Span struct {
	Trace id.Trace
	// IsStored reports whether users can open the trace.
	IsStored bool
	// Service is an ID, and Language is telemetry.sdk.language.
	Service, Language       string
	HasVersion, HasInstance bool

	Kind Kind
	// Name is the span name. For a proxy, it includes the route of the backend.
	Name string
	// Start and End are in Unix nanoseconds.
	Start, End int64
	// A root has no parent ID. The parent of an orphan was not received.
	IsRoot, IsOrphan, HasLinks bool
	// HasCallee reports whether a server span is below the span.
	HasCallee bool
	// Peer is the host, service, database or queue that the span names. Path is the URL path or the RPC method.
	Peer, Path string

	IsHTTP, HasRoute, HasStatement bool
	Failed, HasErrorText           bool
}

// count is the number of spans that violate a rule, among those to which it applies.
type count struct {
	affected, total  int
	example, traceID string
}

func (c *count) share() float64 { return float64(c.affected) / float64(c.total) }

func (c *count) add(s *Span, isAffected bool) {
	c.total++
	if isAffected {
		c.addAffected(s)
	}
}

// addAffected prefers an example whose trace is stored.
func (c *count) addAffected(s *Span) {
	c.affected++
	if c.traceID != "" {
		return
	}

	c.example = s.Name
	if s.IsStored {
		c.traceID = s.Trace.String()
	}
}

// spanCounts summarizes the sampled spans of one service.
type spanCounts struct {
	language string
	// entries counts requests, jobs and other root spans.
	spans, entries, calls int

	unversioned, withoutInstance, orphans                       count
	rootCalls, unaddressed, withoutStatement, undescribedErrors count

	// requests includes the jobs.
	requests []*Span
	// unanswered has the successful calls without a server span, by peer.
	unanswered map[string][]*Span
}

// maxRetained bounds each of these in a Sample: the root requests, the unanswered calls, and the
// requests of each service. Further ones are counted but not compared.
const maxRetained = 4096

// Sample counts spans by service. The zero value is empty. It is not safe for concurrent use.
//
// To find calls without an address that lose their context, it needs runs of consecutive traces.
type Sample struct {
	services      map[string]*spanCounts
	rootRequests  []*Span
	retainedCalls int
	// hasProducer has the queues to which a span sends.
	hasProducer map[string]bool
}

// Spans returns the number of spans of a service.
func (sample *Sample) Spans(service string) int {
	if c := sample.services[service]; c != nil {
		return c.spans
	}
	return 0
}

// Add counts a span, and may retain it. Callers omit the spans that diagnosis ignores, such as health checks.
func (sample *Sample) Add(s *Span) {
	c := sample.countsOf(s.Service)
	c.spans++
	c.unversioned.add(s, !s.HasVersion)
	c.withoutInstance.add(s, !s.HasInstance)

	if s.Language != "" {
		c.language = s.Language
	}

	if s.Failed && !s.HasCallee {
		c.undescribedErrors.add(s, !s.HasErrorText)
	}

	switch s.Kind {
	case Request, Job:
		c.addRequest(s)
	case Call, Query:
		c.addCall(s)
	case Send:
		sample.hasProducer[s.Peer] = true
	case Other:
	}

	if s.Kind == Request && s.IsRoot && len(sample.rootRequests) < maxRetained {
		sample.rootRequests = append(sample.rootRequests, s)
	}

	isUnanswered := s.Kind == Call && !s.HasCallee && !s.Failed
	if isUnanswered && sample.retainedCalls < maxRetained {
		sample.retainedCalls++
		c.unanswered[s.Peer] = append(c.unanswered[s.Peer], s)
	}
}

func (sample *Sample) countsOf(service string) *spanCounts {
	if sample.services == nil {
		sample.services = map[string]*spanCounts{}
		sample.hasProducer = map[string]bool{}
	}

	if sample.services[service] == nil {
		sample.services[service] = &spanCounts{unanswered: map[string][]*Span{}}
	}
	return sample.services[service]
}

func (c *spanCounts) addRequest(s *Span) {
	c.entries++
	c.orphans.add(s, s.IsOrphan)

	if len(c.requests) < maxRetained {
		c.requests = append(c.requests, s)
	}
}

func (c *spanCounts) addCall(s *Span) {
	c.rootCalls.add(s, s.IsRoot)

	if s.IsRoot {
		c.entries++
	}

	// A failed call may lack its server span only because of the fault.
	if !s.Failed {
		c.unaddressed.add(s, s.Peer == "" && !s.HasCallee)
	}

	if s.Kind == Query {
		c.withoutStatement.add(s, !s.HasStatement)
	} else {
		c.calls++
	}
}

// identifier matches a UUID, a number that is a word by itself, and a word with several digits. It does not
// match v2, oauth2 or base64.
var identifier = regexp.MustCompile(`(?i)[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}|(\b|_)\d+\b|[a-z]*(\d[a-z]*){3,}`)

// namesWithIDs returns the names that differ from several others only in their IDs. A constant number, as in
// /api/2024-01/orders, is harmless.
func namesWithIDs(requests []*Span) map[string]bool {
	byPattern := map[string]map[string]bool{}

	for _, s := range requests {
		pattern := withoutIDs(s.Name)
		if byPattern[pattern] == nil {
			byPattern[pattern] = map[string]bool{}
		}

		byPattern[pattern][s.Name] = true
	}

	hasID := map[string]bool{}

	for _, names := range byPattern {
		if len(names) >= several {
			maps.Copy(hasID, names)
		}
	}
	return hasID
}

func withoutIDs(text string) string { return identifier.ReplaceAllString(text, "*") }

// countNames counts the requests and jobs with an ID in their name, and the HTTP requests without a route.
func countNames(requests []*Span) (withID, unrouted count) {
	hasID := namesWithIDs(requests)

	for _, s := range requests {
		withID.add(s, hasID[s.Name])

		// A proxy between two services has no routes, and its backend is checked instead.
		mayBeProxy := s.HasCallee && !s.IsRoot && !s.IsOrphan
		lacksRoute := spanclass.LacksRoute(s.Name) && !mayBeProxy

		if s.Kind == Request && (s.IsHTTP || lacksRoute) {
			unrouted.add(s, lacksRoute || hasID[s.Name] && !s.HasRoute)
		}
	}
	return withID, unrouted
}
