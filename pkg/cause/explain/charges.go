package explain

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/summary"
)

// chargesOf divides the harm of an entry alert by the work that its parts charge. whole has the entities of the alert.
func (c *Case) chargesOf(a *alert.Alert, whole *fact.Fact) (facts []*fact.Fact) {
	var total float64
	for _, p := range a.Parts {
		total += p.Count
	}

	shares := map[fact.Symptom]float64{}
	for _, p := range a.Parts {
		shares[c.chargedSymptom(a, &p, whole)] += p.Count / max(total, math.SmallestNonzeroFloat64)
	}

	// A shorter time may belong to slow calls that succeed before the request fails.
	if seconds := failedSeconds(a); seconds >= summary.HangTime.Seconds() {
		whole.FailedSeconds = seconds
	}

	for _, symptom := range slices.Sorted(maps.Keys(shares)) {
		f := *whole
		f.Source = fact.Ledger
		f.Symptom = symptom
		f.Harm *= shares[symptom]
		f.Text = chargeText(a, &f, shares[symptom])

		switch {
		case symptom == fact.PoolWait && f.Caller != "": // a pool belongs to its user
			f.Entity = f.Caller
			f.Caller = ""
		case symptom == fact.SelfTime, symptom == fact.OwnErrors:
			f.Caller = ""
		case f.Caller != "" && a.Kind != detect.Slow:
			f.FailureRatio = a.Total.Share()
		}

		facts = append(facts, &f)
	}

	return facts
}

// chargedSymptom returns the symptom of one part of an entry alert.
func (c *Case) chargedSymptom(a *alert.Alert, p *alert.Part, f *fact.Fact) fact.Symptom {
	isOwn := p.Role == summary.Request || f.Caller == ""

	if a.Kind == detect.Slow {
		switch {
		case p.Role == summary.Send:
			return fact.Lag
		case p.Role == summary.Connect:
			return fact.PoolWait
		case isOwn:
			return fact.SelfTime
		case p.Callee.Service != "":
			return fact.Transit
		}

		return fact.CallLatency
	}

	switch {
	case p.Role == summary.Send:
		return fact.Lag
	case isOwn:
		return fact.OwnErrors
	case a.Kind == detect.Rejected:
		return fact.FailedCalls
	case p.Role == summary.Connect && failedSeconds(a) >= diff.MinPoolWaitSeconds && !fact.IsUnreachable(f.Quote):
		return fact.PoolWait
	case p.Role != summary.Connect && !c.Entities[f.Entity].IsTraced:
		return fact.CallErrors
	case fact.IsServerError(f.Quote): // a service whose spans are missing may still answer
		return fact.FailedCalls
	}

	return fact.Unanswered
}

// failedSeconds returns the mean duration of the requests of an alert that fail, or 0 for other harm.
func failedSeconds(a *alert.Alert) float64 {
	if a.Kind != detect.Failed {
		return 0
	}

	return a.Total.AddedSeconds / max(1, a.Total.Harmed)
}

func entryOf(a *alert.Alert) cohort.Entry {
	return cohort.Entry{Entity: a.ServiceID, Operation: a.Name}
}

// chargeText states a share of the harm of an entry alert.
func chargeText(a *alert.Alert, f *fact.Fact, share float64) string {
	count, name := max(1, math.Round(share*a.Total.Harmed)), redact.Telemetry(entryOf(a).Name())
	one, several := workOf(a)

	switch {
	case a.Kind == detect.Slow:
		added := time.Duration(a.Total.AddedSeconds / max(1, a.Total.Harmed) * float64(time.Second)).Round(time.Millisecond)
		return fmt.Sprintf("In %.0f of the %s %s, %v is added, mostly in %s.", count, several, name, added, placeOf(f))
	case count == 1:
		return fmt.Sprintf("1 harmed %s %s leads to %s.", one, name, placeOf(f))
	}

	return fmt.Sprintf("%.0f harmed %s %s lead to %s.", count, several, name, placeOf(f))
}

// placeOf returns a noun phrase for the charged work.
func placeOf(f *fact.Fact) string {
	owner, client := entity.ServiceName(f.Entity), entity.ServiceName(f.Caller)

	switch {
	case f.Symptom == fact.Lag:
		return "the messages that wait for " + owner
	case f.Symptom == fact.SelfTime, f.Symptom == fact.OwnErrors, f.Caller == "":
		return "the work of " + owner
	case f.Symptom == fact.Transit:
		return "the network or the queue between " + client + " and " + owner
	case f.Symptom == fact.PoolWait:
		return "the waits of " + client + " for a connection to " + owner
	}

	return "the calls from " + client + " to " + owner
}
