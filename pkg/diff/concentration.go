package diff

import (
	"cmp"
	"fmt"
	"math"
	"math/bits"
	"strings"

	"github.com/triflow/triflow/pkg/identity"
)

func countOf(r *row) float64 { return r.Count }

// concentration says that one address, version or replica has nearly all of some harm. The zero value says nothing.
type concentration struct {
	// sentence begins with a space, and detail is its short form.
	sentence, detail string
	// entity has the version or the replica. It is nil for an address whose replica is unknown.
	entity           *identity.Entity
	version, replica string
	// isSequential is true if the others did their work before or after the harm.
	isSequential bool
}

// concentration finds the address, version or replica that has nearly all of the harm although others do the same
// work. harmOf returns the number of harmed spans in a row of harmed, which is a subset of all.
func (c *comparison) concentration(harmed, all []*row, harmOf func(*row) float64) concentration {
	columns := []struct {
		phrase, detail, others string
		valueOf                func(*row) string
		locate                 func(*row) concentration
	}{
		{"go to", "mostly to", "addresses", c.addressOf, c.calledReplica},
		{"are on version", "mostly in version", "versions", func(r *row) string { return r.Version }, sendingVersion},
		{"are on replica", "mostly on", "replicas", func(r *row) string { return r.Replica }, sendingReplica},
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
			found := column.locate(filter(harmed, func(r *row) bool { return column.valueOf(r) == top })[0])
			found.isSequential = !overlapInTime(harmed, all, func(r *row) bool { return column.valueOf(r) != top })
			found.sentence = fmt.Sprintf(" %.0f of them %s %s; other %s have %.0f of %.0f.", byValue[top], column.phrase, top, column.others, otherHarm, otherSpans)
			found.detail = column.detail + " " + cmp.Or(found.replica, top)

			if otherHarm == 0 {
				found.detail = strings.Replace(found.detail, "mostly", "only", 1)
			}

			return found
		}
	}

	return concentration{}
}

// overlapInTime reports whether some controls among all rows have worked between the first and the last slot of the harmed rows.
// Within a slot, the order of spans is unknown.
func overlapInTime(harmed, all []*row, isControl func(*row) bool) bool {
	// minSlots excludes the requests that a stopping process finishes.
	const minSlots = 2

	var harmedSlots, controlSlots uint64

	for _, r := range harmed {
		if !isControl(r) {
			harmedSlots |= r.Slots
		}
	}

	for _, r := range filter(all, isControl) {
		controlSlots |= r.Slots
	}

	afterFirst := uint64(math.MaxUint64) << (bits.TrailingZeros64(harmedSlots) + 1)
	beforeLast := uint64(math.MaxUint64) >> (bits.LeadingZeros64(harmedSlots) + 1)

	return bits.OnesCount64(controlSlots&afterFirst&beforeLast) >= minSlots
}

func sendingVersion(r *row) concentration { return concentration{entity: r.sender, version: r.Version} }

func sendingReplica(r *row) concentration { return concentration{entity: r.sender, replica: r.Replica} }

func (c *comparison) calledReplica(r *row) concentration {
	if replica := c.table.ReplicaAt(r.Peer.Address); replica != "" {
		return concentration{entity: r.callee, replica: replica}
	}

	return concentration{}
}

// addressOf returns the address of a call, with the replica that answers there.
func (c *comparison) addressOf(r *row) string {
	if replica := c.table.ReplicaAt(r.Peer.Address); replica != "" {
		return r.Peer.Address + " (replica " + replica + ")"
	}

	return r.Peer.Address
}
