package sampling

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/services/sampling/internal/cluster"
	"github.com/triflow/triflow/services/sampling/internal/decide"
)

// metrics holds the service's instruments. Only the leader counts decisions.
type metrics struct {
	decisions  metric.Int64Counter
	conflicts  metric.Int64Counter
	expired    metric.Int64Counter
	entrySize  metric.Int64Histogram
	commitTime metric.Float64Histogram
	forwarded  metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	inst := instrument.NewSet(m, "triflow.sampling.")
	decisions := inst.Counter("decisions", "{decision}", "Sampling decisions committed, by verdict.")
	conflicts := inst.Counter("conflicts", "{decision}", "Drop decisions that were later upgraded to keep.")
	expired := inst.Counter("proposals.expired", "{trace}", "Proposals rejected because the trace started before the retention horizon.")
	size := inst.Histogram("entry.size", "{trace}", "Traces per Raft log entry.",
		1, 3, 10, 30, 100, 300, 1000, 3000, 10000)
	commit := inst.FloatHistogram("commit.duration", "s", "Time from proposing a log entry to applying it.",
		.001, .002, .005, .01, .02, .05, .1, .2, .5, 1)
	forwarded := inst.Counter("forwarded", "{call}", "Requests forwarded to the leader.")
	return &metrics{decisions, conflicts, expired, size, commit, forwarded}, inst.Err()
}

// observeDecisions registers gauges for the size of the decision tables.
func observeDecisions(m metric.Meter, node *cluster.Node) error {
	inst := instrument.NewSet(m, "triflow.sampling.")
	count := inst.Gauge("decisions.retained", "{decision}", "Sampling decisions held in memory.")
	memory := inst.Gauge("decisions.memory", "By", "Memory used by retained decisions.")
	_, err := inst.Observe(func(_ context.Context, o metric.Observer) error {
		decisions, sizeBytes := decisionsSize(node)
		o.ObserveInt64(count, decisions)
		o.ObserveInt64(memory, sizeBytes)
		return nil
	})
	return err
}

// decisionsSize returns the number and the memory of the decisions in all Raft groups.
func decisionsSize(node *cluster.Node) (decisions, sizeBytes int64) {
	for _, r := range node.Replicas() {
		n, size := r.FSM.Size()
		decisions += int64(n)
		sizeBytes += int64(size)
	}
	return decisions, sizeBytes
}

func (m *metrics) recordCommit(ctx context.Context, traces int, r decide.Result, elapsed time.Duration) {
	m.decisions.Add(ctx, int64(r.Kept), metric.WithAttributes(attribute.String("verdict", "keep")))
	m.decisions.Add(ctx, int64(r.Dropped), metric.WithAttributes(attribute.String("verdict", "drop")))
	m.conflicts.Add(ctx, int64(r.Upgraded))
	m.expired.Add(ctx, int64(r.Expired))
	m.entrySize.Record(ctx, int64(traces))
	m.commitTime.Record(ctx, elapsed.Seconds())
}
