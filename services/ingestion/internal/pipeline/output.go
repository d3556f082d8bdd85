package pipeline

import "slices"

// Reason is the cause of an item's removal.
type Reason uint8

const (
	// Filtered means that a filter dropped the item.
	Filtered Reason = iota
	// OverLimit means that the item exceeded a limit before a mask or hash.
	OverLimit
	// Aggregated means that the item was merged into another.
	Aggregated

	numReasons
)

// String returns the name used in metrics.
func (r Reason) String() string {
	return [...]string{"pipeline_filter", "pipeline_budget", "pipeline_aggregate"}[r]
}

// Output is the result of Run. The zero value is ready to use, and it may be reused.
type Output struct {
	// Parts has one element per destination that received items, DefaultDestination first.
	Parts []Part
	// Counts has one element per Input.Requests, or a single one if that is nil. It is set only if
	// Input.To is.
	Counts []ItemCounts
	// Dropped counts removed items by Reason.
	Dropped [numReasons]int
	// Overrun counts items that exceeded a limit and went directly to DefaultDestination.
	Overrun int
	// Failed counts failed expression evaluations, such as reads of a missing attribute.
	Failed int
}

// Part is the request for one destination.
type Part struct {
	Destination string
	// Payload aliases Input.Payload if the request is unchanged, and is newly allocated otherwise.
	Payload []byte
	Items   int
}

// finish encodes the request for each destination.
func (r *run) finish() {
	for d, entries := range r.outbox {
		if len(entries) == 0 || r.in.To != "" && r.in.To != r.set.destinations[d] {
			continue
		}
		slices.SortStableFunc(entries, func(a, b entry) int { return int(a.index) - int(b.index) })
		part := Part{Destination: r.set.destinations[d], Payload: r.in.Payload, Items: len(entries)}
		if !r.untouched(entries) {
			r.items = r.items[:0]
			for i := range entries {
				r.items = append(r.items, entries[i].Item)
			}
			part.Payload = r.batch.Append(make([]byte, 0, r.batch.Size(r.items)), r.items)
		}
		r.out.Parts = append(r.out.Parts, part)
	}
}

// untouched reports whether entries equals the original request.
func (r *run) untouched(entries []entry) bool {
	if len(entries) != len(r.batch.Items) {
		return false
	}
	for i := range entries {
		if entries[i].edited || int(entries[i].index) != i {
			return false
		}
	}
	return true
}
