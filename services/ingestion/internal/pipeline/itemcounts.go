package pipeline

import "slices"

// ItemCounts accounts for items from the perspective of one destination:
//
//	items + Copied = Routed + Aggregated + Filtered + Dropped + RoutedElsewhere
type ItemCounts struct {
	// Routed counts items sent to the destination, including copies.
	Routed uint64
	// Aggregated counts items merged into another item.
	Aggregated uint64
	// Filtered counts items removed by a filter.
	Filtered uint64
	// Dropped counts items removed for the Reason OverLimit.
	Dropped uint64
	// RoutedElsewhere counts items sent only to other destinations.
	RoutedElsewhere uint64
	// Copied counts the additional copies of items routed to the destination more than once.
	Copied uint64
}

// Add adds o to c.
func (c *ItemCounts) Add(o ItemCounts) {
	c.Routed += o.Routed
	c.Aggregated += o.Aggregated
	c.Filtered += o.Filtered
	c.Dropped += o.Dropped
	c.RoutedElsewhere += o.RoutedElsewhere
	c.Copied += o.Copied
}

// Items returns the number of input items.
func (c ItemCounts) Items() uint64 {
	return c.Routed + c.Aggregated + c.Filtered + c.Dropped + c.RoutedElsewhere - c.Copied
}

// itemResult records what happened to one input item.
type itemResult struct {
	routed int
	// reason is valid if dropped is set. If several copies were dropped, it is the highest Reason.
	reason  Reason
	dropped bool
}

// drop records the removal of an item.
func (r *run) drop(e *entry, reason Reason) {
	r.out.Dropped[reason]++
	f := &r.results[e.index]
	if !f.dropped || f.reason < reason {
		f.dropped = true
		f.reason = reason
	}
}

// countItems computes Output.Counts.
func (r *run) countItems() {
	if r.in.To == "" {
		return
	}
	if d := slices.Index(r.set.destinations, r.in.To); d >= 0 {
		for i := range r.outbox[d] {
			r.results[r.outbox[d][i].index].routed++
		}
	}

	results := r.results
	for _, n := range r.in.Requests {
		n = min(n, len(results))
		r.out.Counts = append(r.out.Counts, countResults(results[:n]))
		results = results[n:]
	}
	if len(r.in.Requests) == 0 {
		r.out.Counts = append(r.out.Counts, countResults(results))
	}
}

func countResults(items []itemResult) (all ItemCounts) {
	for _, f := range items {
		switch {
		case f.routed > 0:
			all.Routed += uint64(f.routed)
			all.Copied += uint64(f.routed - 1)
		case !f.dropped:
			all.RoutedElsewhere++
		case f.reason == Filtered:
			all.Filtered++
		case f.reason == OverLimit:
			all.Dropped++
		default:
			all.Aggregated++
		}
	}
	return all
}

// passThrough sends the unchanged request to DefaultDestination.
func (o *Output) passThrough(in *Input) {
	routed := in.To == "" || in.To == DefaultDestination
	if routed {
		o.Parts = append(o.Parts, Part{Destination: DefaultDestination, Payload: in.Payload, Items: in.Items})
	}

	requests := in.Requests
	if in.To == "" {
		return
	}
	if len(requests) == 0 {
		requests = []int{in.Items}
	}

	for _, n := range requests {
		if routed {
			o.Counts = append(o.Counts, ItemCounts{Routed: uint64(n)})
		} else {
			o.Counts = append(o.Counts, ItemCounts{RoutedElsewhere: uint64(n)})
		}
	}
}
