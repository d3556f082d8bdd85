package ingest

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// maxObserve limits the points per Observe request.
const maxObserve = 5000

// step closes the current rate interval and queues its samples. If the previous samples are still
// queued, the new ones are dropped and counted.
func (in *Ingester) step(ctx context.Context, reports chan<- []sample) {
	in.mu.Lock()
	samples := in.catalog.advance(in.deps.Now())
	in.mu.Unlock()
	select {
	case reports <- samples:
	default:
		in.metrics.pointsDropped.Add(ctx, int64(len(samples)))
	}
}

// report sends samples to the anomaly service until reports is closed.
func (in *Ingester) report(ctx context.Context, reports <-chan []sample) {
	for samples := range reports {
		points := in.points(samples, in.deps.Now())
		for len(points) > 0 {
			n := min(len(points), maxObserve)
			in.send(ctx, points[:n])
			points = points[n:]
		}
	}
}

func (in *Ingester) points(samples []sample, now time.Time) []*anomalyv1.Point {
	at := timestamppb.New(now)
	points := make([]*anomalyv1.Point, len(samples))
	for i, p := range samples {
		points[i] = &anomalyv1.Point{
			Series: &anomalyv1.Series{Name: "log.template.rate", Labels: map[string]string{
				"service": p.service, "template_id": p.template.String(), "severity": p.severity,
			}},
			Time:   at,
			Value:  float64(p.lines) / in.cfg.Step.Seconds(),
			Weight: float64(p.lines),
		}
	}
	return points
}

// send makes one Observe call. The timeout keeps an unresponsive peer from delaying later steps.
func (in *Ingester) send(ctx context.Context, points []*anomalyv1.Point) {
	ctx, cancel := context.WithTimeout(ctx, min(in.cfg.Step, 2*time.Second))
	defer cancel()
	if _, err := in.deps.Anomaly.Observe(ctx, &anomalyv1.ObserveRequest{Points: points}); err != nil {
		in.metrics.pointsDropped.Add(ctx, int64(len(points)))
		in.deps.Log.Warn("failed to report template rates", "points", len(points), "error", err)
	}
}
