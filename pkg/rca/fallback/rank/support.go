package rank

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// maxBurst exceeds the usual bursts of compilation, garbage collection and flushing.
	maxBurst = 40 * time.Second
	// mostCalls is the error ratio from which failures are the rule.
	mostCalls = 0.5
)

// circumstantialKinds fit several mechanisms or places, so they confirm none.
var circumstantialKinds = []symptom.Kind{
	symptom.Latency, symptom.Errors, symptom.ErrorLogs, symptom.Silence, symptom.TrafficUp, symptom.Network, faulttype.Stalls,
}

// decidingCheck returns "" if direct evidence shows the fault type at n. Otherwise it returns the
// telemetry or check that would decide it.
func (a *analysis) decidingCheck(n *node) string {
	fault := n.Type()
	defining := n.Defining(fault)
	isDirect := func(f *finding) bool {
		return !f.Guessed && !f.IsStaleHeartbeat() && !slices.Contains(circumstantialKinds, f.Kind)
	}
	switch {
	case entity.Identified(n.ID) != n.ID:
		return "Set server.address or db.system.name on the client spans, so that the dependency is identified."
	case len(defining) == 0:
		return "" // the next steps of the unknown type name the telemetry
	case fault.Trigger && defining[0].Strength < 1:
		return n.ChangeCheck(defining[0])
	case fault.Kind == knowledge.Down && defining[0].Kind == symptom.Unanswered && defining[0].During < mostCalls:
		return "Most calls to {entity} are answered. Check whether one instance has stopped, or only its telemetry."
	case fault.Kind == knowledge.SlowCode && n.Find(symptom.CPU) == nil && a.hasCPUMetric(n):
		return "The CPU metrics of {entity} have too few points for a comparison. Check its CPU usage and throttling."
	case fault.Kind == knowledge.SlowCode && n.Find(symptom.CPU) == nil:
		return "Send the CPU usage or throttling of {entity}, to rule out a shortage of CPU."
	case fault.Kind == knowledge.Queueing && a.Window.Fault.Duration() < maxBurst:
		return "The delay was brief. Check whether {entity}, its callers or their hosts were paused, for example by garbage collection."
	case fault.Kind == knowledge.Overload && !n.Has(faulttype.ResourceKinds...) && !n.Has(symptom.Transit, symptom.PoolWait):
		return "Send the resource usage and queue lengths of {entity}, to show that the traffic exceeds a limit."
	case slices.ContainsFunc(defining, isDirect):
		return ""
	case defining[0].Guessed:
		return "The meaning of a metric of {entity} is a guess. Declare it in the knowledge base."
	case defining[0].IsStaleHeartbeat():
		return "Only stale series show that {entity} is unreachable. Read the log of its exporter, and check whether the scrape was changed."
	case defining[0].Kind == symptom.Silence:
		return "Send the traces of the callers of {entity} or its Kubernetes state, to distinguish a stop from lost telemetry."
	}
	return "Send traces and runtime metrics from {entity} and its callers, to show where requests fail or wait."
}

// hasCPUMetric reports whether the snapshot has a CPU metric of the processes of n.
func (a *analysis) hasCPUMetric(n *node) bool {
	for i := range a.Snapshot.Series {
		s := &a.Snapshot.Series[i]
		if s.Entity != n.ID || s.Signal != "" {
			continue
		}
		if m := s.MetricMeaning(); m.Class == semantics.CPU && m.Scope != semantics.Node && !m.Indirect {
			return true
		}
	}
	return false
}

// confidenceLimit returns the highest confidence that the number of affected requests supports, by
// the rule of succession. All symptoms derived from spans describe the same requests, so they cannot
// confirm each other. There is no limit if a metric also locates the fault in n.
func (a *analysis) confidenceLimit(n *node) float64 {
	var requests, spans float64
	for _, f := range n.Present() {
		requests = max(requests, f.Requests)
		switch {
		case f.Series == nil:
		case f.Series.Source == evidence.Metrics && f.Local():
			return 1
		case f.Series.Source == evidence.Spans && f.During > f.Before:
			spans = max(spans, eventsIn(f.Series, a.Window.Fault))
		}
	}
	if requests == 0 {
		requests = spans // an upper bound, because a request can have many spans
	}
	if requests == 0 {
		return 1
	}
	return (requests + 1) / (requests + 2)
}

func eventsIn(s *evidence.Series, r evidence.Range) (events float64) {
	for i, to := s.Bounds(r); i < min(to, len(s.Counts)); i++ {
		events += s.Counts[i]
	}
	return events
}
