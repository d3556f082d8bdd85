package router

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/storage/wal"
)

const (
	// drainTimeout is how long a removal waits for the destination, in addition to its aggregation
	// window. Under load, a healthy destination always has some records in flight.
	drainTimeout      = 2 * time.Second
	drainPollInterval = 10 * time.Millisecond
)

// removal is a destination that a configuration removes from one stream.
type removal struct {
	stream *Stream
	name   string
	// last is the position of the last record that was accepted before the removal.
	last uint64
}

// checkRemovals returns an error if cfg would discard a backlog without a confirmation. It first gives
// the running routes a short time to deliver. The caller must hold r.mu.
func (r *Router) checkRemovals(cfg *config) (err error) {
	var removals []removal
	for _, st := range r.streams {
		removals = append(removals, st.unconfirmedRemovals(cfg)...)
	}

	start := time.Now()

	for _, rm := range removals {
		if rm.awaitDelivery(start) {
			continue
		}

		backlog := rm.checkpoint()
		err = errors.Join(err, fmt.Errorf("destination %[1]s would no longer receive %[2]s, but has a backlog of %[3]d items (%[4]d bytes); "+
			"keep it until they are delivered, or discard them by adding \"discard_backlog: [%[1]s]\" to ingestion.routes",
			rm.name, rm.stream.Signal, backlog.Weight, backlog.Bytes))
	}

	return err
}

// unconfirmedRemovals returns the destinations that have a checkpoint, and that cfg neither keeps nor
// lists in DiscardBacklog.
func (s *Stream) unconfirmedRemovals(cfg *config) (removals []removal) {
	kept := cfg.destinationsFor(s.Signal)

	for _, c := range s.wal.Checkpoints()[1:] {
		isKept := slices.ContainsFunc(kept, func(d destination) bool { return d.Name == c.Name })
		if !isKept && !slices.Contains(cfg.DiscardBacklog, c.Name) {
			removals = append(removals, removal{stream: s, name: c.Name, last: s.wal.Stats().Position})
		}
	}

	return removals
}

// awaitDelivery reports whether the destination has processed the records up to rm.last. It waits only
// while the route is running, and counts its timeout from start.
func (rm removal) awaitDelivery(start time.Time) bool {
	rt := rm.stream.route(rm.name)
	if rt == nil || rt.stopped == nil {
		return rm.isDelivered()
	}

	timeout := time.After(time.Until(start.Add(drainTimeout + rt.window)))

	for !rm.isDelivered() {
		select {
		case <-time.After(drainPollInterval):
		case <-rt.stopped:
			return rm.isDelivered()
		case <-timeout:
			return rm.isDelivered()
		}
	}

	return true
}

func (rm removal) isDelivered() bool {
	c := rm.checkpoint()

	return c.Records == 0 || c.Released >= rm.last
}

func (rm removal) checkpoint() wal.CheckpointStats {
	for _, c := range rm.stream.wal.Checkpoints() {
		if c.Name == rm.name {
			return c
		}
	}

	return wal.CheckpointStats{}
}
