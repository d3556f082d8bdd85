package sequence

// NewTracker returns an empty Tracker.
func NewTracker(limits Limits) *Tracker { return &Tracker{limits: limits} }
