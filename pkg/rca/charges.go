package rca

import (
	"fmt"
	"math"

	"github.com/triflow/triflow/pkg/cause/explain"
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

	c.OnPath = map[string]bool{}

	// The shares are sorted by severity, so the worst operation describes each site.
	for _, share := range f.shares {
		c.OnPath[share.Entry.Entity] = true

		for _, charge := range share.Entry.Charges {
			c.OnPath[charge.Owner] = true
			c.OnPath[c.resolve(charge.Owner, charge.Client)] = true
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
	matches := explain.IsOf(charge.Owner)
	if charge.Part == evidence.PartSelf {
		matches = func(span *evidence.Span) bool { return span.Entity == charge.Owner && span.Peer == "" }
	}

	if t, span := explain.ExampleOf(tracesOf(c.Scene, share.Entry), share.Window.Fault, matches); span != nil {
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
		return explain.AllTraces(s)
	}

	return traces
}
