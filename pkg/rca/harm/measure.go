package harm

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// AllCharges returns pointers to the charges of e.
func AllCharges(e *evidence.Entry) []*evidence.Charge {
	all := make([]*evidence.Charge, len(e.Charges))
	for i := range e.Charges {
		all[i] = &e.Charges[i]
	}
	return all
}

// Column returns the amount of a kind of harm that some charges of e have in each window, including
// what is usual. It is in the unit of Harm.Size.
func Column(e *evidence.Entry, kind Kind, charges []*evidence.Charge) []float64 {
	column := make([]float64, len(e.Times))
	for _, c := range charges {
		for i := range column {
			column[i] += Amount(e, kind, c, i)
		}
	}
	return column
}

// Amount is like Column for one charge and window.
func Amount(e *evidence.Entry, kind Kind, c *evidence.Charge, window int) float64 {
	switch {
	case kind == Failed:
		return c.Failed[window]
	case kind == Degraded:
		return c.Degraded[window]
	case kind == Rejected:
		return c.Rejected[window]
	case kind == Slow:
		return c.Seconds[window]
	case kind == Unanswered && isBackend(c):
		return max(c.Unfinished[window], abandonedAtProxy(e, c, window))
	case kind == Unfinished && c.Part == evidence.PartQueue:
		return c.Unfinished[window]
	case kind == Unfinished && c.OwnerKind == evidence.Queue && c.Part == evidence.PartDependency:
		// A client that buffers messages does not end their spans while the broker is down.
		return max(0, tracedIn(e, c.Client, window)-c.Calls[window])
	}
	return 0
}

// abandonedAtProxy returns the requests of a window whose clients gave up while a proxy waited for the backend of c.
// They lack the span of that backend, and so have no route with whose durations they could be compared.
func abandonedAtProxy(e *evidence.Entry, c *evidence.Charge, window int) float64 {
	if c.Client != e.Entity || c.Calls[window] == 0 || !spanclass.LacksRoute(e.Operation) {
		return 0
	}
	return min(c.Calls[window], Abandoned(e, window, 0))
}

// tracedIn returns the number of timed requests of a window that have the spans of a service. Only those can
// show that one of its calls is missing.
func tracedIn(e *evidence.Entry, service string, window int) float64 {
	if own := e.OwnWork(service); own != nil {
		return min(e.Timed[window], own.Calls[window])
	}
	return e.Timed[window]
}

func isBackend(c *evidence.Charge) bool {
	return c.Part == evidence.PartDependency && c.OwnerKind == evidence.Service
}

// ByOwner returns the charges of e, grouped by owner.
func ByOwner(e *evidence.Entry) (groups [][]*evidence.Charge) {
	for _, c := range AllCharges(e) {
		last := len(groups) - 1
		if last < 0 || groups[last][0].Owner != c.Owner {
			groups = append(groups, nil)
			last++
		}

		groups[last] = append(groups[last], c)
	}
	return groups
}

// Exposed returns the number of requests in a window of e that can have a kind of harm.
func Exposed(e *evidence.Entry, kind Kind, window int) float64 {
	if kind == Slow || kind == Unfinished {
		return e.Timed[window]
	}

	requests := e.Requests[window]
	if kind == Rejected {
		for i := range e.Charges {
			requests += e.Charges[i].Rejected[window]
		}
	}
	return requests
}

// counts returns Exposed for each window of the entry of h.
func (h Harm) counts() []float64 {
	counts := make([]float64, len(h.Entry.Times))
	for i := range counts {
		counts[i] = Exposed(h.Entry, h.Kind, i)
	}
	return counts
}

// WindowOf returns a period with its baseline: the earlier time of the entry of h outside the abnormal ranges.
// For failures, that also omits the first requests, whose dependencies may not be ready.
func (h Harm) WindowOf(period evidence.Range, abnormal []evidence.Range) evidence.Window {
	first := h.Entry.Times[0].Add(-baseline.Resolution)
	if h.Kind == Failed {
		abnormal = append(slices.Clip(abnormal), evidence.Range{Start: first, End: first.Add(baseline.MinDuration)})
	}
	return evidence.Window{Fault: period, Baseline: baseline.Before(period, first, abnormal)}
}

// Excess returns the part of h that some charges of its entry have, in the unit of Size. It is negative
// if they are lower than usual.
func (h Harm) Excess(charges ...*evidence.Charge) float64 {
	e := h.Entry
	return e.Sum(Column(e, h.Kind, charges), h.Window.Fault) - h.Usual(charges...)*e.Sum(h.counts(), h.Window.Fault)
}

// Usual returns the amount per request that some charges normally have, in the unit of Size.
func (h Harm) Usual(charges ...*evidence.Charge) (amount float64) {
	if h.Normal == nil {
		return h.inBaseline(Column(h.Entry, h.Kind, charges), h.counts())
	}

	for _, c := range charges {
		amount += h.Normal.Amount(h.Kind, c)
	}
	return amount
}

// UsualCallSeconds returns the time that one call in a charge normally takes, or 0 if it has no usual calls.
func (h Harm) UsualCallSeconds(c *evidence.Charge) float64 {
	return ratio(h.Normal.Amount(Slow, c), h.Normal.Calls(c))
}

// measure returns h with the size that some charges of its entry have in its window.
func (h Harm) measure(charges []*evidence.Charge) Harm {
	e, counts := h.Entry, h.counts()
	whole := Harm{Entry: e, Kind: Slow, Normal: h.Normal, Window: h.Window}
	excess := max(0, h.Excess(charges...))

	h.Requests = e.Sum(counts, h.Window.Fault)
	h.UsualSeconds = whole.Usual(AllCharges(e)...)
	if h.Kind != Slow {
		h.Harmed = min(excess, h.Requests)
		return h
	}

	// The ledger has sums, so all requests of a window count if it has half of the mean delay.
	column := Column(e, Slow, charges)
	limit := h.Usual(charges...) + ratio(excess, h.Requests)/2

	h.AddedSeconds = excess
	h.Harmed = 0
	for i, t := range e.Times {
		if h.Window.Fault.Contains(t) && column[i] > limit*counts[i] {
			h.Harmed += counts[i]
			h.Abandoned += Abandoned(e, i, h.UsualSeconds)
		}
	}
	return h
}

// Abandoned returns the number of requests in a window of e that their clients gave up after an unusual wait: several
// times the usual seconds, and NoticeableDelay more. Users who leave sooner have not been harmed.
func Abandoned(e *evidence.Entry, window int, usualSeconds float64) (requests float64) {
	_, requests = UnusualWaits(e, window, usualSeconds)
	return requests
}

// UnusualWaits returns the number of requests in a window of e that had an unusual wait, and the part that Abandoned
// counts.
func UnusualWaits(e *evidence.Entry, window int, usualSeconds float64) (requests, abandoned float64) {
	if len(e.Durations) == 0 {
		return 0, 0
	}

	wait := max(baseline.GrossFactor*usualSeconds, usualSeconds+NoticeableDelay.Seconds())

	for _, b := range e.Durations[window] {
		if float64(b.Index) < evidence.BucketsPerOctave*math.Log2(wait) {
			continue
		}

		requests += b.Count

		if b.Abandoned {
			abandoned += b.Count
		}
	}
	return requests, abandoned
}

// tally is a number of requests and of their failures.
type tally struct{ requests, failures float64 }

func (t *tally) add(ratios *evidence.Series, r evidence.Range) {
	from, to := ratios.Bounds(r)
	for i := from; i < to; i++ {
		t.requests += ratios.Counts[i]
		t.failures += ratios.Counts[i] * ratios.Values[i]
	}

	// A point of a metric counts the requests since the previous one, which may be long before r.
	if ratios.Source == evidence.Metrics && 0 < from && from < to {
		previous := ratios.Times[from-1]
		t.requests -= ratios.Counts[from] * float64(r.Start-previous) / float64(ratios.Times[from]-previous)
	}
}

// withUnsampledCounts scales the failures of h to a metric that counts far more requests than the spans
// do. A sampler that records no probability usually keeps most failures and drops most of the rest.
func (f *Finder) withUnsampledCounts(h Harm) Harm {
	const minFactor = 2

	if h.Kind != Failed {
		return h
	}

	id := h.Entry.Entity

	var measured tally

	byMetric := map[string]tally{}

	for _, ratios := range f.ratios(id) {
		all := byMetric[ratios.Name]
		all.add(ratios, h.Window.Fault)
		byMetric[ratios.Name] = all

		if all.requests > measured.requests {
			measured = all
		}
	}

	spans := f.count(h.Window.Fault, func(s *evidence.Series) bool { return s.Entity == id && s.Source == evidence.Spans && s.Peer == "" })
	if spans.failures == 0 || measured.requests < minFactor*spans.requests {
		return h
	}

	h.IsScaled = true
	h.Requests *= measured.requests / spans.requests
	h.Harmed = min(h.Requests, h.Harmed*max(1, measured.failures/spans.failures))
	return h
}

// ratio returns a/b, or 0 if b is 0.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

// Series returns the share of requests that have the harm of h in some charges over time, or for Slow
// their mean time in those charges. It returns nil for Missing.
func (h Harm) Series(charges []*evidence.Charge) *evidence.Series {
	if h.Kind == Missing {
		return nil
	}

	e := h.Entry
	out := &evidence.Series{Entity: e.Entity, Source: evidence.Spans, Operation: e.Operation, Signal: evidence.Errors}
	limit := 1.0 // a message can have several consumers
	if h.Kind == Slow {
		out.Signal = evidence.Latency
		out.Unit = "s"
		limit = math.Inf(1)
	}
	if h.Metric != nil {
		out.Source = evidence.Metrics
		out.Unit = h.Metric.Unit
	}

	out.Times = make([]evidence.Time, 0, len(e.Times))
	out.Values = make([]float64, 0, len(e.Times))
	out.Counts = make([]float64, 0, len(e.Times))

	column := Column(e, h.Kind, charges)
	for i, count := range h.counts() {
		if count > 0 && !IsMasked(e, charges, i) {
			out.Times = append(out.Times, e.Times[i])
			out.Values = append(out.Values, min(column[i]/count, limit))
			out.Counts = append(out.Counts, count)
		}
	}
	return out
}

// SeriesByOwner divides h.Series(AllCharges(h.Entry)) among the IDs of the owners. All results have its times, and
// add up to its values. It returns nil unless h is read from the request ledger.
func (h Harm) SeriesByOwner() map[string]*evidence.Series {
	total := h.Series(AllCharges(h.Entry))
	if total == nil || h.Metric != nil {
		return nil
	}

	all := Column(h.Entry, h.Kind, AllCharges(h.Entry))
	byOwner := map[string]*evidence.Series{}
	for _, c := range AllCharges(h.Entry) {
		if byOwner[c.Owner] == nil {
			part := *total
			part.Values = make([]float64, len(total.Times))
			byOwner[c.Owner] = &part
		}

		for i, t := range total.Times {
			window, _ := slices.BinarySearch(h.Entry.Times, t)
			byOwner[c.Owner].Values[i] += total.Values[i] * ratio(Amount(h.Entry, h.Kind, c, window), all[window])
		}
	}
	return byOwner
}

// IsMasked reports whether the requests of a window cannot be followed to some charges, because they all failed
// earlier or their traces end in front of them. Such a window shows neither harm nor recovery in them.
func IsMasked(e *evidence.Entry, charges []*evidence.Charge, window int) bool {
	for _, c := range charges {
		if c.IsUsed(window) {
			return false
		}
	}

	var failed float64
	for i := range e.Charges {
		c := &e.Charges[i]
		failed += c.Failed[window]

		if len(charges) > 0 && endsTraces(e, c, window) && slices.Contains(e.Reached(c.Owner), charges[0].Owner) {
			return true
		}
	}
	return e.Timed[window] == 0 && failed > 0
}

// endsTraces reports whether c has calls in a window to a service that sends spans, but has sent none for them.
func endsTraces(e *evidence.Entry, c *evidence.Charge, window int) bool {
	if !isBackend(c) || c.Calls[window]+c.FailedCalls[window] == 0 {
		return false
	}

	own := e.OwnWork(c.Owner)
	return own != nil && own.Calls[window]+own.FailedCalls[window] == 0
}
