package pointdb

import "github.com/prometheus/prometheus/storage"

// MaxTotalInterval is the longest time between two samples of a running total until it has been idle
// for IdleLimit. Both are in milliseconds.
const MaxTotalInterval, IdleLimit = deltaRepeat, idleLimit

// Totaler is implemented by series whose samples may be running totals of increments or deltas. Only
// the differences between such samples are stable: retention and late points change all later totals.
type Totaler interface {
	// IsTotal reports whether the samples are running totals.
	IsTotal() bool
	// InitialTotal returns the total before the first selected sample.
	InitialTotal() Value
}

// IsTotal reports whether s is a Totaler whose samples are running totals.
func IsTotal(s storage.Series) bool {
	t, ok := s.(Totaler)
	return ok && t.IsTotal()
}
