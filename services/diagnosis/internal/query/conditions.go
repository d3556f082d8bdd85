package query

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
)

// countedKinds has the kinds of alerts whose harm package diff counts itself, or that are no harm of the system.
var countedKinds = []detect.Kind{
	detect.Failed, detect.Rejected, detect.Degraded, detect.Unanswered, detect.Slow, detect.Unfinished,
	detect.FailingWork, detect.SilentReplica, detect.MoreCalls, detect.NewErrorLog, detect.LostTelemetry,
}

// historySymptoms has the symptom of each kind of alert that needs a longer past than a baseline has.
var historySymptoms = map[detect.Kind]fact.Symptom{
	detect.Silence: fact.Silence, detect.Missing: fact.TrafficDown, detect.StoppedWork: fact.TrafficDown,
	detect.SkippedCall: fact.CodePath, detect.LostContext: fact.LostContext, detect.Backlog: fact.Lag, detect.HighCPU: fact.CPU, detect.HighMemory: fact.Memory,
}

// conditions returns the conditions among the alerts of i, and the bad states of other incidents that hold during its harm.
func (i *Incident) conditions() (all []diff.Condition) {
	for _, a := range i.Group {
		if a.OwnerID != "" && !slices.Contains(countedKinds, a.Kind) {
			own := conditionOf(a)
			own.IsHarm = a.Pages() || !i.Group.Pages()

			all = append(all, own)
		}
	}

	// A bad state needs no other one to explain it.
	if i.Group.Lead().IsState() {
		return all
	}

	fault := i.whole()

	for _, a := range slices.Concat(i.Others...) {
		isCurrent := evidence.Time(a.Start) < fault.End && (a.IsFiring() || evidence.Time(a.Last) > fault.Start)

		if a.OwnerID != "" && a.IsState() && isCurrent {
			all = append(all, conditionOf(a))
		}
	}

	return all
}

func conditionOf(a *alert.Alert) diff.Condition {
	c := diff.Condition{
		Entity: a.OwnerID, Symptom: fact.Symptom(a.Kind), Source: fact.State, Start: a.Start - a.Lag.Milliseconds(),
		Text: a.Statement, IsNotice: !a.Pages(),
	}

	if errors := a.Errors(); len(errors) > 0 {
		c.Quote = cmp.Or(errors[0].Text, errors[0].Template)
	}

	// Calls that have stopped say nothing about their peer.
	if !a.IsState() {
		c.Entity = cmp.Or(a.ClientID, a.OwnerID)
		c.Symptom = historySymptoms[a.Kind]
		c.Source = fact.History
	}

	if a.Kind == detect.LostContext && c.Text == "" {
		c.Text = "The services that " + entity.ServiceName(c.Entity) + " calls start new traces."
	}

	return c
}
