package cohort

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// usualQuantile of the baseline is the time that a request usually takes at most.
const usualQuantile = 0.95

// dimension is an attribute key in one operation of a service. A flag has no operation.
type dimension struct {
	entity, operation, key string
	isResource             bool
}

func (d dimension) isFlag() bool { return strings.HasPrefix(d.key, evidence.FlagPrefix) }

// attribute is one value of a dimension.
type attribute struct {
	dimension
	value string
}

// request is a sampled request of an entry.
type request struct {
	end    evidence.Time
	weight float64
	// spans has the entry span and then its descendants.
	spans []*evidence.Span
	// charged is the time on the critical path that belongs to the owners of the fault.
	charged time.Duration
	// hasOwnerError is true if a failure or rejection originates in an owner of the fault.
	hasOwnerError bool
	isHarmed      bool
}

// attributes returns the attributes of all spans of r. A dimension can occur several times.
func (r *request) attributes() iter.Seq[attribute] {
	return func(yield func(attribute) bool) {
		for _, s := range r.spans {
			for _, a := range s.Attributes {
				d := dimension{entity: s.Entity, operation: s.Name, key: a.Key, isResource: a.Resource}
				if d.isFlag() {
					d.operation = ""
				}

				if !yield(attribute{dimension: d, value: a.Value}) {
					return
				}
			}
		}
	}
}

// valueOf returns the value of a dimension in r, or "" if r has none or several.
func (r *request) valueOf(d dimension) (value string) {
	for a := range r.attributes() {
		if a.dimension != d {
			continue
		}
		if value != "" && value != a.value {
			return ""
		}

		value = a.value
	}
	return value
}

// omits reports whether r has the span of a dimension, but no value. A resource or a flag cannot be omitted.
func (r *request) omits(d dimension) bool {
	if d.isResource || d.isFlag() {
		return false
	}

	hasSpan := false
	for _, s := range r.spans {
		if s.Entity != d.entity || s.Name != d.operation {
			continue
		}
		if slices.ContainsFunc(s.Attributes, func(a evidence.Attribute) bool { return a.Key == d.key }) {
			return false
		}

		hasSpan = true
	}
	return hasSpan
}

// values returns the result of valueOf for each dimension of r.
func (r *request) values() map[dimension]string {
	values := map[dimension]string{}
	for a := range r.attributes() {
		if earlier, ok := values[a.dimension]; ok && earlier != a.value {
			a.value = ""
		}

		values[a.dimension] = a.value
	}
	return values
}

// sample holds the requests of a harm and of its baseline, each sorted by end.
type sample struct {
	harm           Harm
	before, during []request
}

// newSample returns the sampled requests of the entry of h. Only failures and delays in owners count as harm.
func newSample(s *evidence.Snapshot, h Harm, owners []string) *sample {
	out := &sample{harm: h}
	for i := range s.Traces {
		if s.Traces[i].Start <= s.AttributesSince {
			continue
		}

		for _, r := range requestsOf(&s.Traces[i], h.Entry, owners) {
			switch {
			case !isComparable(&r, h.Kind):
			case h.Window.Fault.Contains(r.end):
				out.during = append(out.during, r)
			case h.Window.InBaseline(r.end):
				out.before = append(out.before, r)
			}
		}
	}

	// The mean delay of all requests is a lower bound for that of the harmed ones.
	meanDelay := time.Duration(h.AddedSeconds / max(h.Requests, 1) * float64(time.Second))
	limit := quantile(out.before, usualQuantile) + meanDelay/2

	for _, requests := range [][]request{out.before, out.during} {
		slices.SortStableFunc(requests, func(a, b request) int { return cmp.Compare(a.end, b.end) })

		for i := range requests {
			requests[i].isHarmed = isHarmed(&requests[i], h.Kind, limit)
		}
	}
	return out
}

// requestsOf returns the requests of an entry in t.
func requestsOf(t *evidence.Trace, entry Entry, owners []string) (requests []request) {
	hasErrorBelow := make([]bool, len(t.Spans))
	for i := range t.Spans {
		if s := &t.Spans[i]; s.Parent >= 0 && s.Failed {
			hasErrorBelow[s.Parent] = true
		}
	}

	requestOf := map[int]int{} // from the index of a span to that of its request
	for i := range t.Spans {
		s := &t.Spans[i]
		at, isInRequest := requestOf[s.Parent]
		if !isInRequest {
			if s.Entity != entry.Entity || s.Name != entry.Operation || s.Marks&spanclass.Excluded != 0 {
				continue
			}

			at = len(requests)
			requests = append(requests, request{end: t.Start.Add(s.Offset + s.Duration), weight: max(t.Weight, 1)})
		}

		requestOf[i] = at
		r := &requests[at]
		r.spans = append(r.spans, s)

		if slices.Contains(owners, cmp.Or(s.Peer, s.Entity)) {
			isOrigin := s.Failed && !hasErrorBelow[i] || isRejected(r.spans[0]) && isRejected(s)
			r.hasOwnerError = r.hasOwnerError || isOrigin
			r.charged += s.Critical
		}
	}
	return requests
}

func isRejected(s *evidence.Span) bool { return !s.Failed && s.Error != "" }

// isComparable reports whether r either has the given kind of harm or succeeded. A request that ended for
// another reason does not show whether the fault would have harmed it.
func isComparable(r *request, kind Kind) bool {
	switch entry := r.spans[0]; {
	case entry.Failed:
		return kind == Failed && r.hasOwnerError
	case isRejected(entry):
		return kind == Rejected && r.hasOwnerError
	}
	return true
}

// isHarmed reports whether a comparable request has the given kind of harm. It is slow above limit.
func isHarmed(r *request, kind Kind, limit time.Duration) bool {
	switch kind {
	case Slow:
		return r.charged > limit
	case Degraded:
		return r.hasOwnerError
	default:
		return r.spans[0].Failed || isRejected(r.spans[0])
	}
}

// quantile returns the weighted q-quantile of the charged times, or 0 if there are no requests.
func quantile(requests []request, q float64) time.Duration {
	sorted := slices.Clone(requests)
	slices.SortFunc(sorted, func(a, b request) int { return cmp.Compare(a.charged, b.charged) })

	remaining := q * countOf(requests).requests
	for i := range sorted {
		remaining -= sorted[i].weight
		if remaining <= 0 {
			return sorted[i].charged
		}
	}
	return 0
}

// count sums the weights of some requests.
type count struct {
	requests, harmed float64
	// squares is the sum of the squared weights.
	squares float64
	// sampled and sampledHarmed are not weighted.
	sampled, sampledHarmed int
}

func countOf(requests []request) (c count) {
	for i := range requests {
		c.add(&requests[i])
	}
	return c
}

func (c *count) add(r *request) {
	c.requests += r.weight
	c.squares += r.weight * r.weight
	c.sampled++

	if r.isHarmed {
		c.harmed += r.weight
		c.sampledHarmed++
	}
}

func (c *count) plus(o count) count {
	return count{
		requests: c.requests + o.requests, harmed: c.harmed + o.harmed, squares: c.squares + o.squares,
		sampled: c.sampled + o.sampled, sampledHarmed: c.sampledHarmed + o.sampledHarmed,
	}
}

// rate returns the fraction of the requests that are harmed, or 0 if there are none.
func (c *count) rate() float64 { return c.harmed / max(c.requests, 1) }

// effectiveSize returns Kish's effective sample size. c must not be empty.
func (c *count) effectiveSize() float64 { return c.requests * c.requests / c.squares }
