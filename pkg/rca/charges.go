package rca

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

const (
	// minorFactor applies to harm that pages nobody.
	minorFactor = 0.3
	// minPoolWaitSeconds separates a wait for a connection from a connection that is refused.
	minPoolWaitSeconds = 0.5
	// stoppedStrength is the strength of the silence of a service whose requests have stopped. They may also hang.
	stoppedStrength = 0.6
)

// addCharges adds one fact for each entity, caller and symptom that the ledger charges for the harm of a fault.
func (c *collector) addCharges(f *fault) {
	type site struct {
		symptom        fact.Symptom
		entity, caller string
	}

	bySite := map[site]*fact.Fact{}

	c.onPath = map[string]bool{}

	// The shares are sorted by severity, so the worst operation describes each site.
	for _, share := range f.shares {
		c.onPath[share.Entry.Entity] = true

		for _, charge := range share.Entry.Charges {
			c.onPath[charge.Owner] = true
			c.onPath[c.resolve(charge.Owner, charge.Client)] = true
		}

		for _, next := range c.factsOf(share) {
			if share.grade == harm.Info {
				next.Harm *= minorFactor
			}

			at := site{next.Symptom, next.Entity, next.Caller}
			if known := bySite[at]; known != nil {
				known.Harm += next.Harm
			} else {
				bySite[at] = next
				c.Facts = append(c.Facts, next)
			}
		}
	}
}

func (c *collector) factsOf(share share) (facts []*fact.Fact) {
	if share.Kind == harm.Missing {
		return []*fact.Fact{missingFact(share)}
	}

	for _, charge := range share.charges {
		switch {
		case share.Excess(charge) <= 0:
		case share.Kind == harm.Slow:
			facts = append(facts, c.timeFacts(share, charge)...)
		default:
			facts = append(facts, c.failureFact(share, charge))
		}
	}

	return facts
}

func missingFact(share share) *fact.Fact {
	f := &fact.Fact{
		Source: fact.Ledger, Symptom: fact.TrafficDown, Entity: share.owner, Harm: max(1, share.Harmed), Strength: 1,
		Text: share.String(), Onset: share.Window.Fault.Start,
	}

	switch {
	case share.Stopped != "":
		f.Symptom = fact.Silence
		f.Strength = stoppedStrength
	case share.Hanging:
		f.Symptom = fact.Unfinished
	}

	return f
}

func (c *collector) newCharge(share share, charge *evidence.Charge, kind fact.Symptom) *fact.Fact {
	f := &fact.Fact{
		Source: fact.Ledger, Symptom: kind, Entity: c.resolve(charge.Owner, charge.Client), Caller: charge.Client, Strength: 1,
		Onset: share.Window.Fault.Start, Series: share.Series([]*evidence.Charge{charge}),
	}

	isOfClient := kind == fact.PoolWait || kind == fact.MoreCalls || kind == fact.OwnErrors
	if isOfClient && charge.Client != "" {
		f.Entity = charge.Client
		f.Caller = ""
	}

	return f
}

func (c *collector) failureFact(share share, charge *evidence.Charge) *fact.Fact {
	sum := func(column []float64) float64 { return share.Entry.Sum(column, share.Window.Fault) }

	harmed := share.Excess(charge)
	seconds := sum(charge.FailedSeconds) / harmed

	f := c.newCharge(share, charge, failureSymptom(share.Kind, charge, seconds))
	f.Harm = harmed
	f.FailedSeconds = seconds
	f.Text = fmt.Sprintf("%.0f harmed requests to %s lead to %s.", harmed, share.Entry.Name(), placeOf(charge))

	if math.RoundToEven(harmed) == 1 {
		f.Text = fmt.Sprintf("1 harmed request to %s leads to %s.", share.Entry.Name(), placeOf(charge))
	}

	if f.Caller != "" {
		var calls float64
		for _, other := range share.charges {
			calls += sum(other.Calls) + sum(other.FailedCalls)
		}

		f.FailureRatio = harmed / max(harmed, calls)
	}

	// A caller reports only that the work of a service has failed, and not why.
	matches := isOf(charge.Owner)
	if charge.Part == evidence.PartSelf {
		matches = func(span *evidence.Span) bool { return span.Entity == charge.Owner && span.Peer == "" }
	}

	if t, span := exampleOf(tracesOf(c.snapshot, share.Entry), share.Window.Fault, matches); span != nil {
		f.Quote = span.Error
		f.TraceID = t.ID
	}

	// A service whose spans are missing may still answer.
	if f.Symptom == fact.Unanswered && fact.IsServerError(f.Quote) {
		f.Symptom = fact.FailedCalls
	}

	return f
}

// failureSymptom returns the symptom of a charge for a counted kind of harm, given the mean time of its harmed requests.
func failureSymptom(kind harm.Kind, charge *evidence.Charge, seconds float64) fact.Symptom {
	switch {
	case charge.Part == evidence.PartQueue:
		return fact.Lag
	case charge.Part == evidence.PartSelf:
		return fact.OwnErrors
	case kind == harm.Unfinished: // the usual messages have no span
		return fact.TrafficDown
	case charge.Part == evidence.PartPool && seconds >= minPoolWaitSeconds:
		return fact.PoolWait
	case kind == harm.Rejected:
		return fact.FailedCalls
	case charge.Part == evidence.PartPool, charge.Part == evidence.PartDependency && charge.OwnerKind == evidence.Service:
		return fact.Unanswered
	}

	return fact.CallErrors
}

// timeSymptoms has the symptom of the added time in each part.
var timeSymptoms = map[evidence.Part]fact.Symptom{
	evidence.PartSelf: fact.SelfTime, evidence.PartTransit: fact.Transit, evidence.PartPool: fact.PoolWait,
	evidence.PartQueue: fact.Lag, evidence.PartDependency: fact.CallLatency,
}

// timeFacts divides the added time of a charge into slower calls, which belong to its owner, and added calls, which belong
// to its client.
func (c *collector) timeFacts(share share, charge *evidence.Charge) []*fact.Fact {
	sum := func(column []float64) float64 { return share.Entry.Sum(column, share.Window.Fault) }

	calls, requests := sum(charge.Calls), sum(share.Entry.Timed)
	usualCalls, usualSeconds := share.Normal.Calls(charge), share.UsualCallSeconds(charge)

	added := share.Excess(charge)

	var inAddedCalls float64

	client := clientOf(share, charge)
	if client != "" && calls > max(2*usualCalls, usualCalls+1)*requests {
		inAddedCalls = min(added, (calls-usualCalls*requests)*usualSeconds)
	}

	// A second of delay harms as much as a failure, and a longer one little more.
	perSecond := 1 / math.Sqrt(max(1, share.AddedSeconds/max(1, share.Harmed)))

	slower := c.newCharge(share, charge, timeSymptoms[charge.Part])
	slower.Harm = (added - inAddedCalls) * perSecond
	slower.Text = fmt.Sprintf("The time in %s is %s per call", placeOf(charge), harm.FormatSeconds(sum(charge.Seconds)/max(1, calls)))

	// A new charge, such as for calls whose server spans are late, has no usual time.
	if usualSeconds > 0 {
		slower.Text += " instead of " + harm.FormatSeconds(usualSeconds)
	}

	slower.Text += "."

	if inAddedCalls == 0 {
		return []*fact.Fact{slower}
	}

	more := c.newCharge(share, charge, fact.MoreCalls)
	more.Entity = client
	more.Harm = inAddedCalls * perSecond
	more.Text = fmt.Sprintf("Each request to %s leads to %.1f calls from %s to %s instead of %.1f.",
		share.Entry.Name(), calls/requests, entity.ServiceName(client), entity.ServiceName(charge.Owner), usualCalls)

	return []*fact.Fact{slower, more}
}

// clientOf returns the client of a charge. For the own work of a service, that is its only caller in the entry, or "".
func clientOf(share share, charge *evidence.Charge) (client string) {
	if charge.Part != evidence.PartSelf {
		return charge.Client
	}

	for _, other := range share.Entry.Charges {
		switch {
		case other.Owner != charge.Owner, other.Client == "", other.Part == evidence.PartQueue:
		case client != "" && client != other.Client:
			return ""
		default:
			client = other.Client
		}
	}

	return client
}

// placeOf returns a noun phrase for the work in a charge.
func placeOf(charge *evidence.Charge) string {
	owner, client := entity.ServiceName(charge.Owner), entity.ServiceName(charge.Client)

	switch charge.Part {
	case evidence.PartSelf:
		return "the work of " + owner
	case evidence.PartTransit:
		return "the network or the queue between " + client + " and " + owner
	case evidence.PartPool:
		return "the waits of " + client + " for a connection to " + owner
	case evidence.PartQueue:
		return "the messages that wait for " + owner
	}

	return "the calls from " + client + " to " + owner
}

// isOf returns a function that selects the spans of the own work of an entity, and of the calls to it.
func isOf(id string) func(*evidence.Span) bool {
	return func(span *evidence.Span) bool { return span.Peer == id || span.Entity == id && span.Peer == "" }
}

// tracesOf returns the sampled traces of an entry, or all traces if no span has its name.
func tracesOf(s *evidence.Snapshot, e *evidence.Entry) (traces []*evidence.Trace) {
	for i := range s.Traces {
		t := &s.Traces[i]

		for j := range t.Spans {
			if t.Spans[j].Entity == e.Entity && t.Spans[j].Name == e.Operation {
				traces = append(traces, t)
				break
			}
		}
	}

	if len(traces) == 0 {
		return allTraces(s)
	}

	return traces
}

func allTraces(s *evidence.Snapshot) []*evidence.Trace {
	traces := make([]*evidence.Trace, len(s.Traces))
	for i := range s.Traces {
		traces[i] = &s.Traces[i]
	}

	return traces
}

// exampleOf returns a sampled span in r with the most frequent error among the spans that match, or nil. Within a trace,
// it prefers the error that says most. traces is sorted by start.
func exampleOf(traces []*evidence.Trace, r evidence.Range, matches func(*evidence.Span) bool) (*evidence.Trace, *evidence.Span) {
	type example struct {
		trace *evidence.Trace
		span  *evidence.Span
	}

	var examples []example

	counts, specificity := map[string]int{}, map[string]int{}

	for _, t := range traces {
		if t.Start > r.End {
			break
		}

		var best *evidence.Span

		for j := range t.Spans {
			span := &t.Spans[j]
			if span.Error == "" || !matches(span) || !r.Contains(t.Start.Add(span.Offset+span.Duration)) {
				continue
			}

			if _, isGraded := specificity[span.Error]; !isGraded {
				specificity[span.Error] = fact.Specificity(span.Error)
			}
			if best == nil || specificity[span.Error] >= specificity[best.Error] {
				best = span
			}
		}

		if best != nil {
			counts[best.Error]++
			examples = append(examples, example{t, best})
		}
	}

	if len(examples) == 0 {
		return nil, nil
	}

	found := slices.MaxFunc(examples, func(a, b example) int {
		return cmp.Or(
			cmp.Compare(oneIf(a.span.Failed), oneIf(b.span.Failed)), cmp.Compare(counts[a.span.Error], counts[b.span.Error]),
			cmp.Compare(oneIf(!a.trace.Dropped), oneIf(!b.trace.Dropped)),
		)
	})

	return found.trace, found.span
}
