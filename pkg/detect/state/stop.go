package state

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/kube"
)

const (
	// maxDrainTime is the longest time from an intended stop to its effect.
	maxDrainTime = 10 * time.Minute
	// stopTime is the time for which a stop is remembered. It exceeds the time for which an absent entity is missed.
	stopTime = 25 * time.Hour
	// maxCheckWait is the longest wait for the metrics that would show a stop.
	maxCheckWait = 75 * time.Second
)

// stop has the latest times at which Kubernetes has changed the size of an entity on purpose.
type stop struct {
	// Whole is a stop of all replicas, Part a stop of some, and Growth a start of more.
	Whole, Part, Growth int64
	// Suspended is the latest window in which a metric has shown that the whole entity is stopped, and Checked the latest window
	// with a point of such a metric.
	Suspended, Checked int64
}

func (s *stop) latest() int64 { return max(s.Whole, s.Part, s.Growth, s.Checked) }

// stopReasons are the reasons of the events that stop a workload or drain a node.
var stopReasons = []string{
	"Completed", "SawCompletedJob", "KEDAScaleTargetDeactivated",
	"ScaleDown", "RemovingNode", "DeletingNode", "NodeNotSchedulable",
	"Disrupting", "DisruptionTerminating", "DeprovisioningTerminating", "Finalized", // Karpenter
}

var toZero = regexp.MustCompile(`\bto 0\b`)

func (t *Tracker) noteScaling(id string, e *Event) {
	isScaling := e.Reason == "ScalingReplicaSet" || e.Reason == "SuccessfulRescale"
	if !isScaling && !slices.Contains(stopReasons, e.Reason) {
		return
	}

	s := entry(t.Stops, id)

	// A rollout starts new replicas, and then stops all old ones.
	isRollout := elapsed(s.Growth, e.Time) <= maxDrainTime

	switch {
	case strings.HasPrefix(e.Message, "Scaled up"), strings.HasSuffix(e.Message, "above target"):
		s.Growth = max(s.Growth, e.Time)
	case !isScaling && e.Object.Kind != "Pod", toZero.MatchString(e.Message) && !isRollout:
		s.Whole = max(s.Whole, e.Time)
	default:
		s.Part = max(s.Part, e.Time)
	}
}

// noteEdit records the edit of a workload.
func (t *Tracker) noteEdit(id string, e *kube.Edit) {
	at := e.Time.UnixMilli()

	i := slices.IndexFunc(e.Fields, func(f kube.FieldChange) bool { return f.Path == "spec.replicas" })

	switch {
	case id == "":
	case e.Operation == kube.Deleted, i >= 0 && e.Fields[i].After == "0":
		s := entry(t.Stops, id)
		s.Whole = max(s.Whole, at)
	case e.Operation == kube.Created:
		s := entry(t.Stops, id)
		s.Growth = max(s.Growth, at)
	case i >= 0:
		s := entry(t.Stops, id)
		s.Part = max(s.Part, at)
	}
}

// noteStops records the stops that metrics show. A pod that has completed may be listed for long, so only its end counts.
func (t *Tracker) noteStops(signs []sign, now int64) {
	for _, found := range signs {
		if found.Symptom != stopped {
			continue
		}

		s := entry(t.Stops, found.Entity)

		if found.instance == "" {
			s.Suspended = now
			s.Whole = now
		} else {
			s.Whole = max(s.Whole, found.since)
		}
	}
}

// followsStop reports whether a state is expected of a stopped entity. A drained node may be shut down, a finished pod
// answers no scrapes, and a suspended CronJob does not run again.
func (t *Tracker) followsStop(found sign) bool {
	switch found.Symptom {
	case nodeNotReady:
		return t.WasStopped(found.Entity, found.since)
	case failedScrapes:
		return t.WasReduced(found.Entity, found.since)
	case failedJob, missedJob:
		s := t.Stops[found.Entity]
		return s != nil && s.Suspended >= max(found.since, s.Checked)
	default:
		return false
	}
}

// WasStopped reports whether an entity was stopped on purpose shortly before a time or after it, and has not been started since.
func (t *Tracker) WasStopped(entity string, at int64) bool {
	s := t.Stops[entity]
	return s != nil && s.Whole > s.Growth && elapsed(s.Whole, at) <= maxDrainTime
}

// WasReduced is like WasStopped, but is also true if only some replicas were stopped.
func (t *Tracker) WasReduced(entity string, at int64) bool {
	s := t.Stops[entity]
	return s != nil && elapsed(max(s.Whole, s.Part), at) <= maxDrainTime
}

// AwaitsStatus reports whether the next point of a metric will show whether an entity was stopped on purpose at a time.
func (t *Tracker) AwaitsStatus(entity string, at, now int64) bool {
	s := t.Stops[entity]
	return s != nil && elapsed(at, s.Checked) <= eventtime.Step && elapsed(s.Checked, now) <= maxCheckWait
}
