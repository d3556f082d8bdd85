package diff

import (
	"fmt"
)

func countOf(r *row) float64 { return r.Count }

// concentration returns a sentence if one address, version or replica has nearly all of the harm although others
// do the same work, and otherwise "". harmOf returns the number of harmed spans in a row of harmed, which is a
// subset of all.
func (c *comparison) concentration(harmed, all []*row, harmOf func(*row) float64) string {
	columns := []struct {
		phrase, others string
		valueOf        func(*row) string
	}{
		{"go to", "addresses", c.addressOf},
		{"are on version", "versions", func(r *row) string { return r.Version }},
		{"are on replica", "replicas", func(r *row) string { return r.Replica }},
	}

	for _, column := range columns {
		var (
			top              string
			harm, otherSpans float64
		)

		byValue := map[string]float64{}

		for _, r := range harmed {
			value := column.valueOf(r)
			harm += harmOf(r)
			byValue[value] += harmOf(r)

			if byValue[value] > byValue[top] {
				top = value
			}
		}

		var topSpans float64

		for _, r := range all {
			if column.valueOf(r) == top {
				topSpans += r.Count
			} else {
				otherSpans += r.Count
			}
		}

		otherHarm := harm - byValue[top]
		expected := harm * ratio(otherSpans, topSpans+otherSpans)

		if top != "" && byValue[top] >= dominantShare*harm && surprise(otherHarm, expected) <= -minSurprise {
			return fmt.Sprintf(" %.0f of them %s %s; other %s have %.0f of %.0f.", byValue[top], column.phrase, top, column.others, otherHarm, otherSpans)
		}
	}

	return ""
}

// addressOf returns the address of a call, with the replica that answers there.
func (c *comparison) addressOf(r *row) string {
	if replica := c.table.ReplicaAt(r.Peer.Address); replica != "" {
		return r.Peer.Address + " (replica " + replica + ")"
	}

	return r.Peer.Address
}
