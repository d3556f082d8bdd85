package rca

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// Suspects has the IDs of the entities that a snapshot must not omit, most urgent first.
type Suspects struct {
	// Causes may have a fault. They need their callers and callees too.
	Causes []string
	// Others are harmed by a cause, or were changed.
	Others []string
}

// FindSuspects returns the entities that have an alert, a bad state, a silence or an edit in the range of s. It needs
// only what s has of omitted services. state has seen all windows of s.
func FindSuspects(s *evidence.Snapshot, state *detect.State, m Model) (suspects Suspects) {
	for _, a := range slices.Backward(state.Alerts) {
		if a.Status != detect.Resolved || a.Range.Overlaps(s.Range) {
			suspects.AddAlert(a)
		}
	}

	senders := baseline.NewSenders(s)

	for _, id := range senders.Entities() {
		if fallsSilent(senders, id, s.Range) {
			suspects.Causes = appendNew(suspects.Causes, id)
		}
	}

	for _, p := range slices.Backward(findStates(s, m)) {
		if p.Severity != "" && (p.Ongoing || p.Range.Overlaps(s.Range)) {
			suspects.Causes = appendNew(suspects.Causes, p.Entity)
		}
	}

	for _, c := range slices.Backward(s.Changes) {
		if c.Kind.IsEdit() && s.Range.Contains(c.Time) {
			suspects.Others = appendNew(suspects.Others, c.Entity)
		}
	}

	return suspects
}

// fallsSilent reports whether the spans of an entity pause for unusually long in r.
func fallsSilent(senders *baseline.Senders, id string, r evidence.Range) bool {
	spans := senders.Activity(baseline.Sender{Entity: id}, evidence.Spans)

	for _, gap := range spans.Scan(nil, func(baseline.Gap) bool { return false }) {
		if gap.Overlaps(r) {
			return true
		}
	}

	return false
}

// AddAlert adds the owner and the harmed services of an alert.
func (s *Suspects) AddAlert(a *detect.Alert) {
	s.Causes = appendNew(s.Causes, entity.Identified(a.Owner))

	for _, m := range a.Members {
		s.Others = appendNew(s.Others, m.Service)
	}
}

// Includes reports whether s has all the other suspects.
func (s *Suspects) Includes(other Suspects) bool {
	for _, id := range other.Causes {
		if !slices.Contains(s.Causes, id) {
			return false
		}
	}

	for _, id := range other.Others {
		if !slices.Contains(s.Causes, id) && !slices.Contains(s.Others, id) {
			return false
		}
	}

	return true
}

func appendNew(ids []string, id string) []string {
	if id == "" || slices.Contains(ids, id) {
		return ids
	}

	return append(ids, id)
}

// Neighborhood returns s without the ledger, the profiles and the spans of its omitted services, which would dominate
// the cost and the bundle of a diagnosis. state has seen all windows of s. It becomes the checkpoint of the result.
func Neighborhood(s *evidence.Snapshot, state *detect.State) (*evidence.Snapshot, error) {
	isOmitted := map[string]bool{}
	for _, id := range s.Omitted {
		isOmitted[id] = true
	}

	isHarmed := map[profile.Operation]bool{}

	for _, a := range state.Alerts {
		for _, m := range a.Members {
			isHarmed[m.Operation] = true
		}
	}

	near := *s
	near.Entries = nil
	near.Series = make([]evidence.Series, 0, len(s.Series))

	restricted := *state
	restricted.Profiles = maps.Clone(state.Profiles)
	maps.DeleteFunc(restricted.Profiles, func(op profile.Operation, _ *profile.Profile) bool { return isOmitted[op.Service] && !isHarmed[op] })

	isCalled := map[string]bool{}

	for _, e := range s.Entities {
		isCalled[e.ID] = e.Kind == evidence.Service && !isOmitted[e.ID]
	}

	for _, e := range s.Entries {
		if isOmitted[e.Entity] && !isHarmed[profile.OperationOf(&e)] {
			continue
		}

		near.Entries = append(near.Entries, e)

		for i := range e.Charges {
			isCalled[e.Charges[i].Owner] = true
		}
	}

	for _, series := range s.Series {
		isStateMetric := series.Signal == ""
		if !isOmitted[series.Entity] || isStateMetric || isCalled[series.Peer] {
			near.Series = append(near.Series, series)
		}
	}

	var err error

	near.Checkpoint, err = restricted.Encode()

	return &near, err
}
