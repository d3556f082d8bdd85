package cause

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// The simulator compares a system's series with and without a fault. It is independent of
// Hypotheses.

const (
	slow      = diagnosisv1.CauseKind_CAUSE_KIND_SLOW
	failing   = diagnosisv1.CauseKind_CAUSE_KIND_FAILING
	saturated = diagnosisv1.CauseKind_CAUSE_KIND_CPU
	lost      = diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST
	storm     = diagnosisv1.CauseKind_CAUSE_KIND_RETRY_STORM
	traffic   = diagnosisv1.CauseKind_CAUSE_KIND_OVERLOAD
)

// operation has a self time and outgoing calls.
type operation struct {
	service  string
	selfTime float64 // median, in seconds
	calls    []outgoingCall
}

type outgoingCall struct {
	to    *operation
	share float64 // fraction of requests that make this call
	async bool
}

// system holds the entry operations, each with its fraction of user traffic.
type system struct {
	entries []outgoingCall
	virtual map[string]bool
}

type fault struct {
	service string
	kind    diagnosisv1.CauseKind
}

// run holds the measurements of one simulation.
type run struct {
	rng     *rand.Rand
	fault   fault
	virtual map[string]bool
	values  map[Symptom][]float64 // per request or call: a duration or a 0/1 indicator
	counts  map[Symptom]float64
	async   map[Symptom]bool
}

func (s *system) run(rng *rand.Rand, users int, f fault) *run {
	r := &run{rng: rng, fault: f, virtual: s.virtual, values: map[Symptom][]float64{}, counts: map[Symptom]float64{}, async: map[Symptom]bool{}}
	if f.kind == traffic {
		users *= 2
	}
	for range users {
		for _, e := range s.entries {
			if rng.Float64() < e.share {
				r.request(e.to, true)
			}
		}
	}
	return r
}

func (r *run) hasFault(service string, kind diagnosisv1.CauseKind) bool {
	return r.fault == fault{service, kind}
}

func (r *run) record(series, service string, v float64) {
	if !r.virtual[service] {
		s := Symptom{Series: series, Server: service}
		r.values[s] = append(r.values[s], v)
	}
}

func indicator(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// request runs one request and returns its duration and whether it failed.
func (r *run) request(op *operation, root bool) (took float64, failed bool) {
	s := op.service
	own := op.selfTime * math.Exp(0.3*r.rng.NormFloat64())
	r.counts[Symptom{Series: RequestRate, Server: s}]++
	if r.hasFault(s, slow) {
		own += 0.4 * math.Exp(0.3*r.rng.NormFloat64())
	}
	if r.hasFault(s, saturated) {
		own *= 8
	}
	use := own / op.selfTime
	if r.hasFault(s, slow) {
		use = 1 // waiting uses no resources
	}
	r.record(Utilization, s, use)
	failedBelow := false
	ownFailure := r.hasFault(s, failing) && r.rng.Float64() < 0.5
	took = own
	if !ownFailure {
		for _, c := range op.calls {
			if r.rng.Float64() >= c.share {
				continue
			}
			d, bad := r.call(s, c)
			took += d
			if failedBelow = bad; bad {
				break
			}
		}
	}
	failed = ownFailure || failedBelow
	r.record(SelfTime, s, own)
	r.record(Latency, s, took)
	r.record(ErrorRatio, s, indicator(failed))
	r.record(OwnError, s, indicator(ownFailure))
	r.record(RootRatio, s, indicator(root))
	return took, failed
}

// call makes one call, or several during a retry storm.
func (r *run) call(client string, c outgoingCall) (took float64, failed bool) {
	tries := 1
	if r.hasFault(client, storm) && !c.async {
		tries = 8
	}
	for try := 1; try <= tries; try++ {
		d, bad := r.request(c.to, r.hasFault(client, lost))
		if try < tries {
			if d < 0.003 {
				tries = try
			} else {
				d, bad = 0.003, true
			}
		}
		if !r.hasFault(client, lost) {
			edge := func(series string) Symptom { return Symptom{series, client, c.to.service} }
			r.counts[edge(EdgeRate)]++
			r.async[edge(EdgeRate)] = c.async
			r.values[edge(EdgeError)] = append(r.values[edge(EdgeError)], indicator(bad))
			r.values[edge(EdgeLatency)] = append(r.values[edge(EdgeLatency)], d)
		}
		if !c.async {
			took, failed = took+d, bad
		}
	}
	return took, failed
}

// graph returns the observed service graph.
func (r *run) graph() *Graph {
	var nodes []Node
	var edges []Edge
	for s, n := range r.counts {
		if s.Series == RequestRate {
			nodes = append(nodes, Node{s.Server, r.virtual[s.Server], n})
		} else {
			edges = append(edges, Edge{s.Client, s.Server, r.async[s], n})
		}
	}
	return NewGraph(nodes, edges)
}

// symptoms compares a run with the healthy baseline, adding false positives and negatives.
func (r *run) symptoms(healthy *run, falseNegatives, falsePositives float64) map[Symptom]bool {
	out := map[Symptom]bool{}
	observe := func(s Symptom, up bool) { out[s] = up }
	for s, before := range healthy.values {
		now := r.values[s]
		if len(before) < 20 || len(now) < 20 {
			continue
		}
		switch s.Family() {
		case Slow:
			b, n := p90(before), p90(now)
			observe(s, n >= 1.3*b && n-b >= 0.005)
		default:
			observe(s, mean(now)-mean(before) >= 0.03+2/math.Sqrt(float64(len(now)))*mean(before))
		}
	}
	for s, before := range healthy.counts {
		if r.virtual[s.Server] && s.Series == RequestRate || before < 20 {
			continue
		}
		observe(s, r.counts[s] >= 1.4*before)
		if s.Series == EdgeRate {
			client := Symptom{Series: RequestRate, Server: s.Client}
			b, n := before/healthy.counts[client], r.counts[s]/r.counts[client]
			observe(Symptom{EdgeFanout, s.Client, s.Server}, n-b >= 0.3 && n >= 1.25*b)
		}
	}
	for _, s := range slices.SortedFunc(maps.Keys(out), bySeries) {
		switch roll := r.rng.Float64(); {
		case out[s] && roll < falseNegatives:
			out[s] = false
		case !out[s] && roll < falsePositives:
			out[s] = true
		}
	}
	return out
}

func p90(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return v[len(v)*9/10]
}

func mean(v []float64) float64 {
	sum := 0.0
	for _, x := range v {
		sum += x
	}
	return sum / float64(len(v))
}

func bySeries(a, b Symptom) int {
	return cmp.Or(cmp.Compare(a.Series, b.Series), cmp.Compare(a.Client, b.Client), cmp.Compare(a.Server, b.Server))
}

// diagnose ranks faults like the service does, merging those with the same service and kind.
func diagnose(g *Graph, symptoms map[Symptom]bool) (ranked []fault, confidence []float64) {
	scores := map[string]float64{}
	for s, seen := range symptoms {
		if seen {
			scores[s.Server] = 1
			if s.Client != "" {
				scores[s.Client] = 1
			}
		}
	}
	around := g.Around(scores, 100)
	candidates := Hypotheses(g, symptoms, func(node string) bool { return around[node] })
	sums := map[fault]float64{}
	for _, r := range Rank(candidates, symptoms, DefaultPrior()) {
		c := candidates[r.Candidate]
		f := fault{c.Service, c.Kind}
		if _, known := sums[f]; !known {
			ranked = append(ranked, f)
		}
		sums[f] += r.Confidence
	}
	slices.SortStableFunc(ranked, func(a, b fault) int { return cmp.Compare(sums[b], sums[a]) })
	for _, f := range ranked {
		confidence = append(confidence, sums[f])
	}
	return ranked, confidence
}
