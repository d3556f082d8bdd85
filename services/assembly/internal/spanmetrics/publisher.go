package spanmetrics

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// AnomalyClient receives points for anomaly detection.
type AnomalyClient interface {
	Observe(ctx context.Context, in *anomalyv1.ObserveRequest, opts ...grpc.CallOption) (*anomalyv1.ObserveResponse, error)
}

// SeriesClient stores metrics for PromQL queries.
type SeriesClient interface {
	WriteMetrics(ctx context.Context, in *anomalyv1.WriteMetricsRequest, opts ...grpc.CallOption) (*anomalyv1.WriteMetricsResponse, error)
}

const (
	// observeBatch is the number of points per call. Beyond maxUnsent, the oldest are dropped.
	observeBatch, maxUnsent = 5000, 200_000
	observeTimeout          = 5 * time.Second
)

// Publisher sends the metrics of a Recorder to the anomaly service. Set the exported fields before
// use. It is not safe for concurrent use.
type Publisher struct {
	Recorder *Recorder
	// ReadStep returns the step that ends at end, or false if this replica should not publish it.
	ReadStep   func(ctx context.Context, end time.Time) (red.Step, bool, error)
	Grace      time.Duration // delay between the end of a step and its publication
	Instance   string        // value of service.instance.id
	Anomaly    AnomalyClient
	Series     SeriesClient
	Now        func() time.Time
	PointsLost metric.Int64Counter

	nextStep   time.Time // end of the next step to publish
	unsent     []*anomalyv1.Point
	nextTotals time.Time
}

// PublishSteps sends the steps whose grace period has passed to the anomaly service. After an
// error, unsent points are retried by the next call.
func (pub *Publisher) PublishSteps(ctx context.Context) error {
	now := pub.Now()
	if pub.nextStep.IsZero() {
		// Skip the first, partial step, which would look like a drop in rate.
		pub.nextStep = now.Truncate(pub.Recorder.step).Add(2 * pub.Recorder.step)
	}
	if oldest := now.Add(-red.Retention / 60); pub.nextStep.Before(oldest) {
		pub.nextStep = oldest.Truncate(pub.Recorder.step) // the clock jumped forward
	}
	for ; !pub.nextStep.Add(pub.Grace).After(now); pub.nextStep = pub.nextStep.Add(pub.Recorder.step) {
		pub.Recorder.mu.Lock()
		pub.Recorder.stats.Expire(now)
		pub.Recorder.mu.Unlock()
		step, ok, err := pub.ReadStep(ctx, pub.nextStep)
		if err != nil {
			return err
		}
		if ok {
			pub.unsent = append(pub.unsent, stepPoints(step)...)
		}
	}
	if over := len(pub.unsent) - maxUnsent; over > 0 {
		pub.PointsLost.Add(ctx, int64(over))
		pub.unsent = slices.Delete(pub.unsent, 0, over)
	}
	for len(pub.unsent) > 0 {
		n := min(len(pub.unsent), observeBatch)
		if err := pub.send(ctx, pub.unsent[:n]); err != nil {
			return err
		}
		pub.unsent = slices.Delete(pub.unsent, 0, n)
	}
	return nil
}

func (pub *Publisher) send(ctx context.Context, points []*anomalyv1.Point) error {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	_, err := pub.Anomaly.Observe(ctx, &anomalyv1.ObserveRequest{Points: points})
	return err
}

// stepPoints converts a step to the series documented in anomaly.proto.
func stepPoints(step red.Step) []*anomalyv1.Point {
	out := pointBuilder{time: timestamppb.New(step.End), seconds: step.Length.Seconds()}
	requests := make(map[string]uint64)
	for i := range step.Nodes {
		n := &step.Nodes[i]
		requests[n.Name] = max(n.Requests, n.Done)
		if n.Kind == red.Service {
			out.node(n)
		}
	}
	for i := range step.Edges {
		out.edge(&step.Edges[i], requests[step.Edges[i].Client])
	}
	return out.points
}

// pointBuilder collects points with one timestamp.
type pointBuilder struct {
	time    *timestamppb.Timestamp
	seconds float64
	points  []*anomalyv1.Point
}

func (p *pointBuilder) node(n *red.NodeStats) {
	labels := map[string]string{"service": n.Name}
	p.add("service.request.rate", labels, float64(n.Requests)/p.seconds, n.Requests)
	p.ratio("service.error.ratio", labels, n.Errors, n.Requests)
	p.quantile("service.latency.p90", labels, &n.Duration)
	p.quantile("service.self_time.p90", labels, &n.Self)
	p.ratio("service.own_error.ratio", labels, n.OwnErrors, n.Done)
	p.ratio("service.root.ratio", labels, n.Roots, n.Done)
}

func (p *pointBuilder) edge(e *red.EdgeStats, requests uint64) {
	labels := map[string]string{"client": e.Client, "server": e.Server}
	p.add("edge.request.rate", labels, float64(e.Requests)/p.seconds, e.Requests)
	p.ratio("edge.error.ratio", labels, e.Errors, e.Requests)
	p.quantile("edge.latency.p90", labels, &e.Duration)
	p.ratio("edge.fanout", labels, e.Requests, requests)
}

// ratio adds part/total unless total is zero.
func (p *pointBuilder) ratio(name string, labels map[string]string, part, total uint64) {
	if total > 0 {
		p.add(name, labels, float64(part)/float64(total), total)
	}
}

// quantile adds the 90th percentile in seconds unless the sketch is empty.
func (p *pointBuilder) quantile(name string, labels map[string]string, s *red.Sketch) {
	if ns, ok := s.Quantile(0.9); ok {
		p.add(name, labels, ns/1e9, s.Count())
	}
}

func (p *pointBuilder) add(name string, labels map[string]string, value float64, weight uint64) {
	p.points = append(p.points, &anomalyv1.Point{
		Series: &anomalyv1.Series{Name: name, Labels: labels}, Time: p.time, Value: value, Weight: float64(weight),
	})
}
