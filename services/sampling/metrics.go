package sampling

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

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
	decisions, err1 := m.Int64Counter("triflow.sampling.decisions", metric.WithUnit("{decision}"), metric.WithDescription("Sampling decisions committed, by verdict."))
	conflicts, err2 := m.Int64Counter("triflow.sampling.conflicts", metric.WithUnit("{decision}"), metric.WithDescription("Drop decisions that were later upgraded to keep."))
	expired, err3 := m.Int64Counter("triflow.sampling.proposals.expired", metric.WithUnit("{trace}"), metric.WithDescription("Proposals rejected because the trace started before the retention horizon."))
	size, err4 := m.Int64Histogram("triflow.sampling.entry.size", metric.WithUnit("{trace}"), metric.WithDescription("Traces per Raft log entry."),
		metric.WithExplicitBucketBoundaries(1, 3, 10, 30, 100, 300, 1000, 3000, 10000))
	commit, err5 := m.Float64Histogram("triflow.sampling.commit.duration", metric.WithUnit("s"), metric.WithDescription("Time from proposing a log entry to applying it."),
		metric.WithExplicitBucketBoundaries(.001, .002, .005, .01, .02, .05, .1, .2, .5, 1))
	forwarded, err6 := m.Int64Counter("triflow.sampling.forwarded", metric.WithUnit("{call}"), metric.WithDescription("Requests forwarded to the leader."))
	return &metrics{decisions, conflicts, expired, size, commit, forwarded}, errors.Join(err1, err2, err3, err4, err5, err6)
}

// observeDecisions registers gauges for the size of the decision tables.
func observeDecisions(m metric.Meter, node *cluster.Node) error {
	count, err1 := m.Int64ObservableGauge("triflow.sampling.decisions.retained", metric.WithUnit("{decision}"), metric.WithDescription("Sampling decisions held in memory."))
	memory, err2 := m.Int64ObservableGauge("triflow.sampling.decisions.memory", metric.WithUnit("By"), metric.WithDescription("Memory used by retained decisions."))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	_, err := m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		var n, bytes int
		for _, r := range node.Replicas() {
			decisions, size := r.FSM.Size()
			n, bytes = n+decisions, bytes+size
		}
		o.ObserveInt64(count, int64(n))
		o.ObserveInt64(memory, int64(bytes))
		return nil
	}, count, memory)
	return err
}

func (m *metrics) recordCommit(ctx context.Context, traces int, r decide.Result, elapsed time.Duration) {
	m.decisions.Add(ctx, int64(r.Kept), metric.WithAttributes(attribute.String("verdict", "keep")))
	m.decisions.Add(ctx, int64(r.Dropped), metric.WithAttributes(attribute.String("verdict", "drop")))
	m.conflicts.Add(ctx, int64(r.Upgraded))
	m.expired.Add(ctx, int64(r.Expired))
	m.entrySize.Record(ctx, int64(traces))
	m.commitTime.Record(ctx, elapsed.Seconds())
}
