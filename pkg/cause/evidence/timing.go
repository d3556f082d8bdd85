package evidence

import (
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
)

// The times by which changes and harm are related.
const (
	// Resolution is the shortest interval that the evidence distinguishes.
	Resolution = eventtime.Step
	// Propagation is the time within which the effects of a fault or a change usually begin.
	Propagation = 20 * time.Second
	// WarmUp is the time in which a new process compiles its code and fills its caches.
	WarmUp = time.Minute
	// Smoothing is the time over which a metric may be averaged: the customary window of one minute, and one scrape interval.
	Smoothing = 75 * time.Second
	// MaxSpread is the time in which a fault fills the queues and pools around it.
	MaxSpread = 3 * time.Minute
	// MaxRollout is how long a rollout may take. It is the default progress deadline of Kubernetes.
	MaxRollout = 10 * time.Minute
)
