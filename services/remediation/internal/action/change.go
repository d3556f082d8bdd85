package action

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	// StartTolerance is the assumed error in the start time of an incident.
	StartTolerance = 15 * time.Second
	// MaxTriggerDelay is how long after the start of an incident ChangeCutoff can be.
	MaxTriggerDelay = StartTolerance + eventtime.Step
	// maxTriggerLead is how long before its start an incident is searched for the change that triggered it.
	maxTriggerLead = time.Minute
	// SettleTime is how long after a change the signals may still show the previous state: a few points,
	// the time to store them, and the default grace period of a terminating pod.
	SettleTime = 30 * time.Second
)

// ChangeCutoff returns the time after which a change of a target was made during an incident: it is too late
// to be the trigger, and may be a fix. changes has the times of all changes of the target, in any order.
//
// The first change near the start may be the trigger, although it can be slightly later than the estimated start.
func ChangeCutoff(start time.Time, changes []time.Time) time.Time {
	changes = slices.SortedFunc(slices.Values(changes), time.Time.Compare)

	cutoff := start
	trigger := slices.IndexFunc(changes, start.Add(-maxTriggerLead).Before)
	if trigger >= 0 {
		if delay := changes[trigger].Sub(start); delay > 0 && delay <= StartTolerance {
			cutoff = changes[trigger]
		}
	}

	// A start time is that of a point, and one release consists of several writes.
	return cutoff.Add(eventtime.Step)
}
