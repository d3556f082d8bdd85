package group

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/harm"
)

type linker struct{ Evidence }

// A rule returns the reason for which an alert belongs with a member of an incident, or "". Timing alone never suffices.
type rule func(m, other *Member, in *Incident) string

// find returns the incident with the strongest link to an alert and the reason, or nil. Among equal links, it prefers
// the latest incident that has paged.
func (l linker) find(incidents []*Incident, m *Member) (found *Incident, reason string) {
	candidates := slices.DeleteFunc(slices.Clone(incidents), func(i *Incident) bool { return !i.accepts(m) })

	for _, links := range []rule{sameRun, l.follows, sameOwner, l.causes, sameObject, sameRequests, replaces} {
		for _, i := range candidates {
			if found != nil && found.HasPaged && !i.HasPaged {
				continue
			}

			if link := i.linkBy(links, m); link != "" {
				found = i
				reason = link
			}
		}

		if found != nil {
			break
		}
	}

	return found, reason
}

// findFor is like find for a whole incident. Its effects do not link it, because an effect can have two unrelated causes.
func (l linker) findFor(i *Incident, others []*Incident) (*Incident, string) {
	for _, m := range i.Deciding() {
		if l.isEffect(m, i) {
			continue
		}

		if other, reason := l.find(others, m); other != nil {
			return other, reason
		}
	}

	return l.findByDiagnosis(others, i)
}

func (l linker) findByDiagnosis(others []*Incident, i *Incident) (found *Incident, reason string) {
	for _, other := range others {
		link := cmp.Or(l.IncidentFollows(i, other), l.IncidentFollows(other, i))

		if link != "" && (found == nil || other.HasPaged || !found.HasPaged) {
			found = other
			reason = link
		}
	}

	return found, reason
}

func (i *Incident) linkBy(links rule, m *Member) string {
	deciding := i.Deciding()

	for _, other := range i.Members {
		// A side effect of one fault must not hide the page for a later one.
		isLaterPage := m.Pages() && m.Range.Start.Sub(other.Range.Start) > baseline.Propagation

		if isLaterPage && !slices.Contains(deciding, other) && sameRun(m, other, i) == "" {
			continue
		}

		if reason := links(m, other, i); reason != "" {
			return reason
		}
	}

	return ""
}

func sameRun(m, other *Member, _ *Incident) string {
	if m.Observation == nil || other.Observation == nil || m.Observation.Run != other.Observation.Run {
		return ""
	}

	return "one test has found the harm in " + entity.ServiceName(other.Owner)
}

func (l linker) follows(m, other *Member, _ *Incident) string {
	if m.Observation == nil || other.Observation == nil || m.Observation.Run == other.Observation.Run {
		return ""
	}

	return l.RunFollows(m.Observation.Run, other.Observation.Run)
}

// causes links the cause of an alert that has none yet. Minor harm that follows from two faults does not relate them.
func (l linker) causes(m, other *Member, in *Incident) string {
	// A later fault may worsen an old alert, but it is not what that alert has paged for.
	if other.Announced && m.Range.Start.Sub(other.Range.Start) > baseline.MaxSpread {
		return ""
	}

	reason := l.follows(other, m, in)
	if reason == "" || l.isEffect(other, in) || !slices.Contains(in.Deciding(), other) {
		return ""
	}

	return reason
}

// isEffect reports whether an alert follows from another member of its incident, which does not follow from it.
func (l linker) isEffect(m *Member, in *Incident) bool {
	return slices.ContainsFunc(in.Deciding(), func(other *Member) bool {
		return other.Owner != m.Owner && l.follows(m, other, in) != "" && l.follows(other, m, in) == ""
	})
}

func sameOwner(m, other *Member, _ *Incident) string {
	// Late spans can divide the harm of an alert, whose rest then seems to begin anew.
	isReported := m.Key == other.Key && m.IsCharged() && m.Range.Overlaps(other.Range) && other.Range.End.Sub(m.Range.Start) > alert.OnsetTolerance

	// A loopback address is another entity on each host.
	isSidecar := m.Service == other.Service && entity.ServiceName(m.Owner) == entity.ServiceName(other.Owner)

	if m.Owner != other.Owner && !isSidecar || !beganTogether(m, other) && !isReported {
		return ""
	}

	return "the harm arises in " + entity.ServiceName(m.Owner) + " at the same time"
}

// replaces links the alert that takes the place of a retracted one. Late spans change the owner of a harm, and the
// requests that were missing end as slow ones.
func replaces(m, other *Member, _ *Incident) string {
	isRetracted := other.Observation == nil && other.IsFiring()
	isInvolved := slices.Contains(m.Entities, other.Service) || slices.Contains(m.Entities, other.Owner)
	isContinuous := m.Range.Start.Sub(other.Range.End) <= baseline.Propagation && m.Range.End >= other.Range.Start

	if !isRetracted || m.Observation == nil || !isInvolved || !isContinuous || m.Chronic != other.Chronic {
		return ""
	}

	return "later telemetry describes the harm to " + entity.ServiceName(other.Service) + " differently"
}

func sameObject(m, other *Member, _ *Incident) string {
	if m.Object == "" || m.Object != other.Object || !other.IsFiring() || !m.Range.Overlaps(other.Range) {
		return ""
	}

	return "the diagnosis traces the harm to " + m.Object
}

// sameRequests links the alerts of a metric and of the spans of one service. Sampled spans show a fault much later.
func sameRequests(m, other *Member, _ *Incident) string {
	if m.IsCharged() == other.IsCharged() || m.Service != other.Service {
		return ""
	}

	hasSymptom := m.IsCharged() && string(harm.Kind(m.Kind).Symptom()) == other.Kind
	followsMetric := hasSymptom && m.Owner == other.Owner && other.IsFiring() && other.Pages()

	if !beganTogether(m, other) && !followsMetric {
		return ""
	}

	return "two signals show harm to " + entity.ServiceName(m.Service) + " at the same time"
}

func beganTogether(a, b *Member) bool {
	// Metrics and states are sent once a minute by default.
	tolerance := baseline.Smoothing
	if a.IsCharged() && b.IsCharged() {
		tolerance = baseline.Propagation
	}

	return a.Chronic == b.Chronic && a.Range.Overlaps(b.Range) && a.Range.Start.Sub(b.Range.Start).Abs() <= tolerance
}
