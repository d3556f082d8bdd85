package export

import (
	"github.com/triflow/triflow/pkg/delivery/balance"
	"github.com/triflow/triflow/pkg/otlp"
)

// assignAny assigns each request, unsplit, to any endpoint.
func assignAny(pending []exportRequest, _ []int) []assignment {
	assignments := make([]assignment, len(pending))
	for i, p := range pending {
		assignments[i] = assignment{p, anyEndpoint}
	}
	return assignments
}

// splitter divides trace requests among endpoints by trace ID. It is not safe for concurrent use.
type splitter struct {
	owners *balance.ConsistentHash
	view   otlp.Traces
}

// split assigns each span to the endpoint that owns its trace. Empty or malformed fragments go to
// any endpoint, which decides whether to reject them. Separate requests are never merged, since
// that would undo bisection.
func (s *splitter) split(pending []exportRequest, candidates []int) []assignment {
	var assignments []assignment
	for _, p := range pending {
		owned := make(map[int]*exportRequest)
		for _, frag := range p.fragments {
			s.splitFragment(owned, frag, candidates)
		}

		for _, i := range append([]int{anyEndpoint}, candidates...) {
			if o := owned[i]; o != nil {
				o.tenant = p.tenant
				assignments = append(assignments, assignment{*o, i})
			}
		}
	}

	s.view.Bytes = nil // do not retain the payload after the batch is done
	return assignments
}

// splitFragment adds each endpoint's spans to its request in owned.
func (s *splitter) splitFragment(owned map[int]*exportRequest, frag fragment, candidates []int) {
	if err := s.view.Scan(frag.payload, otlp.LevelFraming); err != nil || len(s.view.Spans) == 0 {
		addFragment(owned, anyEndpoint, frag)
		return
	}

	builders := make(map[int]*fragmentBuilder)
	for i := range s.view.Spans {
		span := &s.view.Spans[i]
		owner := s.owners.Pick(candidates, span.Trace)
		b := builders[owner]
		if b == nil {
			b = new(fragmentBuilder)
			builders[owner] = b
		}
		b.items++
		b.writer.AddSpan(&s.view, span)
	}

	for owner, b := range builders {
		addFragment(owned, owner, fragment{b.writer.Bytes(), b.items})
	}
}

func addFragment(owned map[int]*exportRequest, owner int, frag fragment) {
	p := owned[owner]
	if p == nil {
		p = new(exportRequest)
		owned[owner] = p
	}

	p.fragments = append(p.fragments, frag)
	p.items += frag.items
}

// fragmentBuilder collects one endpoint's spans from a batch.
type fragmentBuilder struct {
	writer otlp.Writer
	items  int
}
