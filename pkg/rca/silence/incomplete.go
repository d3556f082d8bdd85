package silence

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// A caller has lost spans if its callees have at least minOrphans sampled requests without a parent, and these are
// minOrphanShare of its calls. Fewer remain after a restart.
const minOrphans, minOrphanShare = 5, 0.2

// DropsSpans reports whether the SDK of a service dropped spans for most of r. Their absence is then no evidence.
func DropsSpans(s *evidence.Snapshot, service string, r evidence.Range) bool {
	return 2*s.DropTime(service, r) > r.Duration()
}

// Warnings returns one sentence for each of the given services whose spans are incomplete in r, sorted by service.
func Warnings(s *evidence.Snapshot, services []string, r evidence.Range) (warnings []string) {
	lacksCalls := callersWithoutSpans(s, r)

	for _, id := range slices.Compact(slices.Sorted(slices.Values(services))) {
		switch name := entity.ServiceName(id); {
		case s.DropTime(id, r) > 0:
			warnings = append(warnings, "The SDK of "+name+" dropped spans, so more requests may be affected than were counted.")
		case lacksCalls[id]:
			warnings = append(warnings, "Spans of "+name+" are missing from the traces of its callees, so more requests may be affected than were counted.")
		}
	}
	return warnings
}

// operation identifies the server spans of a service that have one name.
type operation struct{ service, name string }

// callersWithoutSpans returns the services whose client spans are missing in r. A client span ends with its server
// span, so it is due even if its request hangs.
func callersWithoutSpans(s *evidence.Snapshot, r evidence.Range) map[string]bool {
	r.End = min(r.End, s.Complete.Add(-eventtime.ExportDelay))
	callers := soleCallers(s, r.Start.Add(-maxLead))
	calls, orphans := map[string]float64{}, map[string]float64{}

	for i := range s.Traces {
		t := &s.Traces[i]
		for j := range t.Spans {
			span := &t.Spans[j]
			if span.Kind != int(otlp.KindServer) || !r.Contains(t.Start.Add(span.Offset+span.Duration)) {
				continue
			}

			caller := callers[operation{span.Entity, span.Name}]
			calls[caller]++
			if span.Orphan {
				orphans[caller]++
			}
		}
	}

	lacksCalls := map[string]bool{}
	for caller := range orphans {
		lacksCalls[caller] = orphans[caller] >= max(minOrphans, minOrphanShare*calls[caller])
	}
	return lacksCalls
}

// soleCallers returns the only service that has called each operation. It omits the operations that were also called
// without a client span before a time, as by a browser that sends only a trace context.
func soleCallers(s *evidence.Snapshot, since evidence.Time) entity.Unique[operation, string] {
	const unknownCaller = "-"

	callers := entity.Unique[operation, string]{}
	for i := range s.Traces {
		t := &s.Traces[i]
		for j := range t.Spans {
			span := &t.Spans[j]
			op := operation{span.Entity, span.Name}

			switch {
			case span.Kind != int(otlp.KindServer):
			case span.Parent >= 0 && t.Spans[span.Parent].Kind == int(otlp.KindClient):
				callers.Add(op, t.Spans[span.Parent].Entity)
			case span.Orphan && t.Start < since:
				callers.Add(op, unknownCaller)
			}
		}
	}
	return callers
}
