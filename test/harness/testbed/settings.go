package testbed

import (
	"encoding/json"
	"fmt"
)

// Settings changes the behavior of a replica. The zero value is a healthy replica. Payments
// supports only SleepMs, ErrorRatio and ReturnRatio. Processing times vary randomly by 25%.
type Settings struct {
	// SleepMs delays each request without affecting other requests.
	SleepMs int `json:"sleepMs,omitempty"`
	// BlockMs blocks the event loop in each request.
	BlockMs int `json:"blockMs,omitempty"`
	// SerialMs limits capacity: each request holds a lock for this long. When the queue for the
	// lock is full, the replica responds with status 503.
	SerialMs int `json:"serialMs,omitempty"`
	// ErrorRatio is the fraction of requests that fail with status 500.
	ErrorRatio float64 `json:"errorRatio,omitempty"`
	// ReturnRatio is the fraction of requests that succeed without calling any dependency.
	ReturnRatio float64 `json:"returnRatio,omitempty"`
	// LeakObjects is the number of 48-byte objects per request that are never freed.
	LeakObjects int `json:"leakObjects,omitempty"`
	// LeakConnectionRatio is the fraction of queries that keep their connection until it is reset.
	LeakConnectionRatio float64 `json:"leakConnectionRatio,omitempty"`
	// TimeoutMs limits each HTTP call. The default is 20 s.
	TimeoutMs int `json:"timeoutMs,omitempty"`
	// Retries is the number of immediate retries of an HTTP call after a timeout or status 503.
	Retries int `json:"retries,omitempty"`
}

// Env returns the argument of StartReplica that sets the initial settings.
func (s Settings) Env() string {
	data, _ := json.Marshal(s) // cannot fail for finite numbers
	return "SETTINGS=" + string(data)
}

// Configure replaces the settings of a running replica asynchronously. It produces no telemetry.
func (r *Replica) Configure(s Settings) error {
	if err := json.NewEncoder(r.stdin).Encode(s); err != nil {
		return fmt.Errorf("configure %s: %w", r.Instance, err)
	}
	return nil
}
