package harm

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// nearlyAll is the share of rejected requests that the mistakes of users do not explain.
	nearlyAll = 0.9
	// minSampled makes it unlikely that an instance has no rejection by chance.
	minSampled = 10
)

// rejectsValidRequests reports whether rejections are the fault of a service instead of its callers. Users
// can make more mistakes, but not all at once, not on one instance only, and not because of a deploy.
func (f *Finder) rejectsValidRequests(h Harm) bool {
	e, w := h.Entry, h.Window

	// A scan or a broken client adds requests, and leaves the others as they were.
	expected := h.Normal.RequestsPerSecond() * w.Fault.Duration().Seconds()
	if expected > 0 && expected-e.Sum(e.Requests, w.Fault) < h.Harmed/2 {
		return false
	}

	for _, c := range AllCharges(e) {
		if h.Excess(c) < h.Harmed/2 {
			continue
		}
		if f.changedAround(c.Owner, w.Fault.Start) || len(RejectingInstances(f.snapshot, c.Owner, w.Fault)) > 0 {
			return true
		}
	}
	return h.Harmed >= nearlyAll*h.Requests
}

func (f *Finder) changedAround(id string, t evidence.Time) bool {
	for _, c := range f.snapshot.Changes {
		if c.Entity == id && c.Kind != evidence.Scale && c.Time.Sub(t).Abs() <= baseline.WarmUp/2 {
			return true
		}
	}
	return false
}

// RejectingInstances returns the sorted instances of a service that have all its sampled rejections in r.
// It returns nil unless other instances accept requests to the same operations.
func RejectingInstances(s *evidence.Snapshot, service string, r evidence.Range) []string {
	var requests []*evidence.Span
	for _, t := range s.Traces {
		for i := range t.Spans {
			if span := &t.Spans[i]; span.Entity == service && span.Kind == int(otlp.KindServer) && r.Contains(t.Start) {
				requests = append(requests, span)
			}
		}
	}

	instances, operations := map[string]bool{}, map[string]bool{}
	var rejected, accepted int
	for _, span := range requests {
		if !span.Failed && span.Error != "" {
			instances[span.Instance] = true
			operations[span.Name] = true
			rejected++
		}
	}

	for _, span := range requests {
		if operations[span.Name] && !instances[span.Instance] {
			accepted++
		}
	}

	if min(rejected, accepted) < minSampled || instances[""] {
		return nil
	}
	return slices.Sorted(maps.Keys(instances))
}
