package clocks

import (
	"bytes"
	"iter"
	"time"

	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxCalls limits the calls per trace used for skew estimation.
const maxCalls = 64

// call is a cross-host call with the indexes of its spans.
type call struct {
	skew.Call
	client, server int32
}

// calls yields up to maxCalls cross-host calls. Each is valid until the next iteration.
func (t *Trace) calls(estimator *skew.Estimator, now time.Time) iter.Seq[*call] {
	return func(yield func(*call) bool) {
		var c call // escapes, so all calls share it

		left := maxCalls
		for _, i := range t.Tree.Order {
			parent := t.Tree.Parent[i]
			if parent == tree.None || !t.Spans[i].Kind.Receives() || !t.Spans[parent].Kind.Sends() {
				continue
			}

			client, server := t.Host(parent), t.Host(i)
			if bytes.Equal(client, server) {
				continue
			}

			c = call{client: parent, server: i}
			var ok, serverOK bool
			c.Client, ok = estimator.Host(client, now)
			c.Server, serverOK = estimator.Host(server, now)
			if !ok || !serverOK {
				continue
			}
			c.setTimes(&t.Spans[parent], &t.Spans[i])
			left--
			if !yield(&c) || left == 0 {
				return
			}
		}
	}
}

// setTimes records the times of a call, widened so that imprecise timestamps cannot imply skew.
func (c *call) setTimes(client, server *tree.Span) {
	c.Sent, c.Received = client.Start, server.Start+truncation(server)
	// A failed client may have stopped waiting before the response.
	isSynchronous := server.Kind == tree.Server && client.Kind == tree.Client
	if isSynchronous && !client.Error && !client.Failed {
		// Replied must not precede Received, so the server's truncation is added on both sides.
		c.Replied = tree.EarliestReply(server.Start, server.End) + truncation(server)
		c.Returned = client.End + truncation(client) + truncation(server)
	}
}

// truncation returns the nanoseconds by which the timestamps of s may be early.
func truncation(s *tree.Span) uint64 {
	if tree.Truncated(s.Start, s.End) {
		return uint64(time.Millisecond)
	}
	return 0
}

// Observe feeds the cross-host calls of t to the estimator.
func Observe(estimator *skew.Estimator, t *Trace, now time.Time) {
	for c := range t.calls(estimator, now) {
		estimator.Observe(&c.Call, now)
	}
}

// HostOffset is a host's clock offset from the reference host of a trace.
type HostOffset struct {
	Host string
	skew.Offset
}

// Estimate returns the offsets of the hosts reachable through the calls of t. The reference host,
// which ran the first root or else the first span, comes first. The result is nil if no other host
// has an estimate.
func Estimate(estimator *skew.Estimator, t *Trace, now time.Time) []HostOffset {
	const usualHosts = 16 // the slices of most traces then stay on the stack

	type reached struct {
		skew.Host
		skew.Offset
		span int32
	}

	calls := make([]call, 0, usualHosts)
	for c := range t.calls(estimator, now) {
		calls = append(calls, *c)
	}

	if len(calls) == 0 {
		return nil
	}

	first := t.Tree.Order[0]
	if len(t.Tree.Roots) > 0 {
		first = t.Tree.Roots[0]
	}

	reference, ok := estimator.Host(t.Host(first), now)
	if !ok {
		return nil
	}

	all := append(make([]reached, 0, usualHosts), reached{reference, skew.Zero(), first})
	find := func(h skew.Host) int {
		for i := range all {
			if all[i].Host == h {
				return i
			}
		}
		return -1
	}

	for before := 0; before < len(all); {
		before = len(all)
		for i := range calls {
			c := &calls[i]
			from, to := find(c.Client), find(c.Server)
			if (from < 0) == (to < 0) {
				continue
			}

			next := reached{c.Server, estimator.Offset(&c.Call), c.server}
			if from < 0 {
				from, next = to, reached{c.Client, next.Negate(), c.client}
			}

			next.Offset = all[from].Add(next.Offset)
			if next.Status != skew.Unknown {
				all = append(all, next)
			}
		}
	}

	if len(all) == 1 {
		return nil
	}

	offsets := make([]HostOffset, len(all))
	for i, r := range all {
		offsets[i] = HostOffset{t.HostName(r.span), r.Offset}
	}

	return offsets
}

// ByHost indexes offsets by host name.
func ByHost(offsets []HostOffset) Clocks {
	all := make(Clocks, len(offsets))
	for _, r := range offsets {
		all[r.Host] = r.Offset
	}
	return all
}
