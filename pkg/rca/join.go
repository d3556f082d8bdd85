package rca

import (
	"slices"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/change"
	"github.com/triflow/triflow/pkg/rca/incident"
)

// joinIncidents adds each incident to the first earlier one for which isSame is true. incidents is sorted by start.
func joinIncidents(incidents []Incident, isSame func(earlier, later Incident) bool) (joined []Incident) {
	for _, later := range incidents {
		at := slices.IndexFunc(joined, func(earlier Incident) bool { return isSame(earlier, later) })
		if at < 0 {
			joined = append(joined, later)
			continue
		}

		joined[at] = merge(joined[at], later)
	}
	return joined
}

// merge returns one incident with the harm of two. It has the story of the earlier one, unless only the later one
// has harmed requests.
func merge(earlier, later Incident) Incident {
	out, other := earlier, later
	if len(earlier.Window.Baseline) == 0 && len(later.Window.Baseline) > 0 {
		out, other = later, earlier
	}

	out.Window.Fault.Start = earlier.Window.Fault.Start
	out.Window.Fault.End = max(earlier.Window.Fault.End, later.Window.Fault.End)
	out.Ongoing = earlier.Ongoing || later.Ongoing
	out.Chronic = earlier.Chronic && later.Chronic
	out.Adopted = out.Adopted && !out.Ongoing
	out.Operations = slices.Concat(out.Harmed(), other.Harmed())
	out.Episodes = slices.Concat(out.Episodes, other.Episodes)
	out.Impact.Entities = slices.Clone(out.Impact.Entities)
	out.Impact.Add(other.Impact.Entities...)

	if severity := incident.MaxSeverity(out.Severity, other.Severity); severity != out.Severity {
		out.Severity = severity
		out.Impact.Summary = other.Impact.Summary
		out.Impact.Series = other.Impact.Series
		out.Impact.Worst = other.Impact.Worst
	}

	// The harms of two periods concern different requests.
	if !earlier.Window.Fault.Overlaps(later.Window.Fault) {
		out.Impact.Requests += other.Impact.Requests
	}

	out.Impact.Failed += other.Impact.Failed
	out.Impact.Slowed += other.Impact.Slowed
	out.Impact.Requests = max(out.Impact.Requests, other.Impact.Requests, out.Impact.Failed)
	return out
}

// haveSameObject reports whether two incidents overlap and have one Kubernetes object at fault, such as a
// ConfigMap of several workloads, or one release.
func haveSameObject(earlier, later Incident) bool {
	if len(earlier.Diagnosis.Causes) == 0 || len(later.Diagnosis.Causes) == 0 {
		return false
	}

	a, b := earlier.Diagnosis.Causes[0], later.Diagnosis.Causes[0]
	isSameField := a.Object != kube.Object{} && a.Object == b.Object && a.Field == b.Field
	isSameChange := isSameField || change.HaveSameRelease(earlier.Diagnosis, later.Diagnosis)
	return isSameChange && (earlier.Ongoing || earlier.Window.Fault.Overlaps(later.Window.Fault))
}
