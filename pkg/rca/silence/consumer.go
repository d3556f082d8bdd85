package silence

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"gonum.org/v1/gonum/floats"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// processDuration is the histogram in which the semantic conventions count the messages that a consumer has handled.
	processDuration = "messaging.process.duration"
	// A consumer works if at most maxUnhandledShare of at least minDueMessages remain.
	maxUnhandledShare, minDueMessages = 0.25, 10
)

// progress counts the messages that were due from the start of a silence to the last point of a metric.
type progress struct{ due, unhandled float64 }

func (p progress) keepsUp() bool {
	return p.due >= minDueMessages && p.unhandled <= maxUnhandledShare*p.due
}

// keepsConsuming reports whether metrics show that a consumer handles its messages while it sends no spans.
func (l spanLoss) keepsConsuming(id string, silent evidence.Range) bool {
	var queues []string

	for target, kind := range targetsOf(l.snapshot, id) {
		if kind == evidence.Queue && l.sentTo(silent, target) > 0 {
			queues = append(queues, target)
		}
	}

	// Its own metric takes precedence, because a client may commit messages whose handlers hang.
	if own := l.ownProgress(id, queues, silent); own.due > 0 {
		return own.keepsUp()
	}

	for _, queue := range queues {
		if !l.topicProgress(queue, silent).keepsUp() {
			return false
		}
	}
	return len(queues) > 0
}

// ownProgress compares the messages that each instance of a consumer has counted with its earlier share of the sent ones.
func (l spanLoss) ownProgress(id string, queues []string, silent evidence.Range) (sum progress) {
	for i := range l.prepared {
		p := &l.prepared[i]
		if p.Entity != id || p.Derived != evidence.Latency || p.Operation != "" || p.Metric != semantics.Normalize(processDuration) {
			continue
		}

		// A histogram omits the intervals without messages, so the other metrics show its last export.
		exports := silent.Select(l.senders.Windows(baseline.Sender{Entity: id, Instance: p.Instance}, evidence.Metrics))

		first, next := p.Bounds(evidence.Range{Start: silent.Start.Add(-baseline.Staleness), End: silent.Start})
		if next-first < 2 || len(exports) == 0 {
			continue
		}

		before := evidence.Range{Start: p.Times[first], End: p.Times[next-1]}
		after := evidence.Range{Start: before.End, End: exports[len(exports)-1]}
		share := countIn(&p.Series, before) / max(1, l.sentTo(before, queues...))

		sum.due += share * l.sentTo(evidence.Range{Start: silent.Start, End: after.End}, queues...)
		sum.unhandled += share*l.sentTo(after, queues...) - countIn(&p.Series, after)
	}
	return sum
}

// topicProgress returns the growth of the lag of a topic. It is empty unless each consumer has a current lag. The length
// of a queue is no substitute, because it omits the messages that a blocked consumer has received.
func (l spanLoss) topicProgress(queue string, silent evidence.Range) (sum progress) {
	_, topic, _ := strings.Cut(entity.ServiceName(queue), "@")
	measured, groups := silent, map[string]bool{}

	for i := range l.snapshot.Series {
		s := &l.snapshot.Series[i]
		if !l.isLagOf(s, queue, topic) {
			continue
		}

		from, to := s.Bounds(silent)
		if from == 0 || from == to || silent.End.Sub(s.Times[to-1]) > 2*baseline.Interval(s.Times) {
			return progress{}
		}

		labels := maps.Clone(s.Attributes)
		delete(labels, "partition")
		groups[fmt.Sprint(labels)] = true

		measured.End = min(measured.End, s.Times[to-1])
		sum.unhandled += max(0, s.Values[to-1]-s.Values[from-1])
	}

	consumers := 0

	for _, e := range l.snapshot.Edges {
		if e.Async && e.Caller == queue {
			consumers++
		}
	}

	if len(groups) >= consumers {
		sum.due = l.sentTo(measured, queue)
	}
	return sum
}

// isLagOf reports whether s is the lag of a topic, as a metric of its queue or of its broker.
func (l spanLoss) isLagOf(s *evidence.Series, queue, topic string) bool {
	if s.Signal != "" || topic == "" {
		return false
	}

	if m := s.MetricMeaning(); m.Class != semantics.Lag || m.Subject[semantics.Topic] != topic {
		return false
	}
	return s.Entity == queue || slices.Contains(l.snapshot.Edges, evidence.Edge{Caller: queue, Callee: s.Entity})
}

// sentTo returns the number of messages to some queues that spans show in r.
func (l spanLoss) sentTo(r evidence.Range, queues ...string) (messages float64) {
	for i := range l.prepared {
		p := &l.prepared[i]

		isTotal := p.Signal == evidence.Errors && p.Instance == "" && p.Operation == ""
		if isTotal && slices.Contains(queues, p.Peer) {
			messages += countIn(&p.Series, r)
		}
	}
	return messages
}

// countIn returns the number of events behind the points of s in r.
func countIn(s *evidence.Series, r evidence.Range) float64 {
	if len(s.Counts) == 0 {
		return 0
	}

	from, to := s.Bounds(r)
	return floats.Sum(s.Counts[from:to])
}
