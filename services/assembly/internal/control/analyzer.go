package control

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Analysis is the result of analyzing a closed trace. A healthy trace causes no allocations.
type Analysis struct {
	Faults []Fault
	// Orphans are not yet faults, because their parents may still arrive.
	Orphans []Orphan
	// Unsampled reports that at least one span has flags and none has the sampled flag.
	Unsampled bool
}

// Orphan is a span whose parent has not arrived.
type Orphan struct {
	Location
	Span, Parent id.Span
}

// maxOrphans limits the missing parents tracked per trace.
const maxOrphans = 8

// Analyzer finds faults within one trace and reuses its buffers. The zero value is ready to use.
type Analyzer struct{ loops loopDetector }

// Analyze checks t in time linear in its number of spans.
func (a *Analyzer) Analyze(t Trace) Analysis {
	var s Analysis
	if c := t.Tree().Cycles; len(c) > 0 {
		s.Faults = append(s.Faults, parentCycle(t, c[0]))
	}

	s.Faults = a.loops.find(t, s.Faults)
	s.Faults = checkOwnExport(t, s.Faults)
	s.Faults, s.Unsampled = checkFlags(t, s.Faults)
	s.Faults = checkThresholds(t, s.Faults)
	s.Orphans = orphans(t)
	return s
}

func parentCycle(t Trace, cycle []int32) Fault {
	p := Location{Client: t.ServiceID(cycle[len(cycle)-1]), Service: t.ServiceID(cycle[0]), Operation: string(t.Name(cycle[0]))}
	detail := fmt.Sprintf("%s %s is its own parent", p.Service, p.Operation)
	if len(cycle) > 1 {
		detail = fmt.Sprintf("%s %s is part of a parent cycle of %d spans", p.Service, p.Operation, len(cycle))
	}
	return Fault{Cause: ParentCycle, Location: p, Trace: t.ID(), Spans: ids(t, cycle), Detail: detail}
}

// checkOwnExport detects an exporter that traces its own exports. Only root spans qualify, because
// a telemetry proxy's export has the incoming request as its parent.
func checkOwnExport(t Trace, faults []Fault) []Fault {
	for _, i := range t.Tree().Roots {
		if t.Tree().Spans[i].Kind != tree.Client {
			continue
		}

		target := string(t.Name(i))
		if !strings.HasSuffix(target, "collector.trace.v1.TraceService/Export") {
			target = cmp.Or(t.Text(i, semconv.URLFull.Keys()...), t.Text(i, semconv.URLPath.Keys()...))
			if !strings.HasSuffix(target, "/v1/traces") {
				continue
			}
		}

		p := locate(t, i)
		return append(faults, Fault{
			Cause: OwnExport, Location: p, Trace: t.ID(), Spans: ids(t, []int32{i}),
			Detail: fmt.Sprintf("%s traces its own span exports to %s, so every export triggers another", p.Service, target),
		})
	}
	return faults
}

// orphans returns the earliest child of each missing parent.
func orphans(t Trace) []Orphan {
	var all []Orphan
	for _, f := range t.Tree().Findings {
		if f.Kind != tree.Orphan {
			continue
		}

		s := &t.Tree().Spans[f.Span]
		if len(all) == maxOrphans {
			break
		}
		if containsParent(all, s.Parent) {
			continue
		}

		p := locate(t, f.Span)
		if flags := t.Flags(f.Span); flags&flagRemoteKnown != 0 && flags&flagRemote == 0 {
			p.Client = p.Service // the parent was in the same process
		}

		all = append(all, Orphan{Location: p, Span: s.ID, Parent: s.Parent})
	}
	return all
}

func containsParent(all []Orphan, parent id.Span) bool {
	for i := range all {
		if all[i].Parent == parent {
			return true
		}
	}
	return false
}
