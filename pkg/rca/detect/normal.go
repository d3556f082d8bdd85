package detect

import (
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// maxSummaries limits the members of an alert that keep their profile. Later ones use the current profile.
const maxSummaries = 100

// newMember returns an operation as the next member of an alert.
func (st *step) newMember(a *Alert, op profile.Operation, since evidence.Time) Member {
	m := Member{Operation: op, Since: since}

	switch p := st.referenceOf(op); {
	case len(st.routesOf(a.subject().of(op, Gross))) > 0:
		m.Before = profile.Profile{Seen: st.End} // its earlier requests were harmed too
	case p != nil && len(a.Members) < maxSummaries:
		m.Before = p.Summary()
	}
	return m
}

// Normal returns the current profile of an entry, which is empty if the entry is unknown.
func (s *State) Normal(e *evidence.Entry) harm.Normal {
	if p := s.Profiles[profile.OperationOf(e)]; p != nil {
		return p
	}
	return new(profile.Profile)
}

// NormalBefore returns the profile that an entry had when an alert began to cover it. The current one learns
// again after the alert, and is reset when a level is adopted.
func (s *State) NormalBefore(a *Alert, e *evidence.Entry) harm.Normal {
	if a.Chronic {
		return new(profile.Profile) // no failure is normal
	}

	for i := range a.Members {
		if m := &a.Members[i]; m.Operation == profile.OperationOf(e) && m.Before.Seen != 0 {
			return &m.Before
		}
	}
	return s.Normal(e)
}

// IsUsualPause implements harm.Traffic.
func (s *State) IsUsualPause(service string, gap evidence.Range, lead time.Duration) bool {
	known := s.Services[service]
	return known != nil && known.Traffic.IsUsualPause(gap, lead)
}

// LongestSettlingTime returns the age from which the verdicts of a window no longer depend on its age.
func (s *State) LongestSettlingTime() time.Duration {
	longest := harm.ExportDelay
	for id := range s.Services {
		longest = max(longest, s.SettlingTime(harm.Unfinished, id))
	}
	return longest
}

// SettlingTime returns how long later spans may change what a window says about one kind of harm in an owner. Until
// then, work appears to be unfinished or missing because it is in progress or its spans are on their way.
func (s *State) SettlingTime(kind harm.Kind, owner string) time.Duration {
	const durations = 4 // most requests take less than this multiple of their median

	if kind != harm.Unfinished && kind != harm.Unanswered && kind != harm.Missing {
		return 0
	}

	wait := harm.ExportDelay
	if consumer := s.Services[owner]; consumer != nil && kind == harm.Unfinished {
		wait += time.Duration(durations * consumer.Seconds * float64(time.Second)).Round(baseline.Resolution)
	}
	return wait
}
