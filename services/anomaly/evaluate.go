package anomaly

import (
	"context"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/detect"
)

// maxAhead limits how far an OTLP timestamp may be ahead of the receive time. Accepting a
// far-future point would make all subsequent points late.
const maxAhead = time.Minute

// input holds one request: either points of Triflow's derived series or OTLP metrics.
type input struct {
	received time.Time
	points   []*anomalyv1.Point
	metrics  *collectorv1.ExportMetricsServiceRequest
}

// evaluation is the outcome of processing an input.
type evaluation struct {
	accepted, ignored int
	changed           []*anomalyv1.Anomaly
}

// trackedSeries is a series under anomaly detection.
type trackedSeries struct {
	name     *anomalyv1.Series
	detector *detect.Series
	id       string // ID of the latest anomaly
}

// ingest evaluates and journals in, and stores the changed anomalies. A journal error only affects
// replay, so it is logged rather than returned.
func (s *Service) ingest(ctx context.Context, in input) (v evaluation, err error) {
	err = s.update(ctx, func() []*anomalyv1.Anomaly {
		if v = s.evaluate(in); v.accepted > 0 {
			if err := s.journal.append(ctx, in); err != nil {
				s.metrics.journalDropped.Add(ctx, int64(v.accepted))
				s.deps.Log.Error("failed to journal points", "points", v.accepted, "error", err)
			}
		}
		return v.changed
	})
	s.metrics.accepted.Add(ctx, int64(v.accepted))
	s.metrics.ignored.Add(ctx, int64(v.ignored))
	return v, err
}

// evaluate feeds the points to their detectors. It depends only on the inputs so far, so that
// replay reproduces the same state.
func (s *Service) evaluate(in input) (v evaluation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range in.points {
		at := detect.Point{At: p.GetTime().AsTime().UnixNano(), Value: p.GetValue(), Weight: p.GetWeight()}
		v.count(s.add(&v, p.GetSeries(), detect.KindOf(p.GetSeries().GetName()), at))
	}
	samples, recorded, ignored := s.meter.Read(in.metrics, in.received.Add(maxAhead).UnixNano())
	v.accepted += recorded
	v.ignored += ignored
	for _, r := range samples {
		name := &anomalyv1.Series{Name: r.Name, Labels: r.Labels}
		v.count(s.add(&v, name, r.Kind, detect.Point{At: r.At, Value: r.Value, Weight: r.Weight}))
	}
	return v
}

func (e *evaluation) count(accepted bool) {
	if accepted {
		e.accepted++
	} else {
		e.ignored++
	}
}

// add feeds one point to its series, first resolving an anomaly that timed out. The caller holds
// mu.
func (s *Service) add(v *evaluation, name *anomalyv1.Series, k detect.Kind, p detect.Point) (accepted bool) {
	t := s.getOrCreate(name, k, p)
	if t == nil {
		return false
	}
	if s.timedOut(t, p.At) {
		v.changed = t.resolve(v.changed)
	}
	result, change, a := t.detector.Add(p)
	if change == detect.Opened {
		// Derive the ID deterministically so that replay reproduces it.
		t.id = id.New(time.Unix(0, a.Start), uint32(xxhash.Sum64(t.key())))
	}
	if change != detect.None {
		v.changed = append(v.changed, t.message(a))
	}
	return result == detect.Accepted
}

// getOrCreate returns the series, or nil if it is new and the limit is reached. The caller holds
// mu.
func (s *Service) getOrCreate(name *anomalyv1.Series, k detect.Kind, p detect.Point) *trackedSeries {
	t := &trackedSeries{name: name}
	key := string(t.key())
	if known := s.series[key]; known != nil {
		return known
	}
	if len(s.series) >= s.cfg.MaxSeries {
		return nil
	}
	service := serviceOf(name)
	if _, ok := s.firstSeen[service]; !ok {
		s.firstSeen[service] = p.At
	}
	t.detector = detect.New(k, s.cfg.options())
	if hasZeroBaseline(name) {
		t.detector.BackfillZeros(s.firstSeen[service], p)
	}
	s.series[key] = t
	return t
}

// hasZeroBaseline reports whether a new series should be backfilled with zeros. This makes a new
// warning or error log template an anomaly.
func hasZeroBaseline(n *anomalyv1.Series) bool {
	severity := n.GetLabels()["severity"]
	return n.GetName() == "log.template.rate" && (severity == "error" || severity == "warn")
}

// key uniquely encodes the name and labels.
func (t *trackedSeries) key() []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(t.name)
	if err != nil { // invalid UTF-8, which decoding has already rejected
		return []byte(t.name.GetName())
	}
	return b
}

// timedOut reports whether, at the given Unix ns, the series has been idle for ResolveTimeout and
// is also overdue by its usual interval.
func (s *Service) timedOut(t *trackedSeries, at int64) bool {
	return at >= max(t.detector.LastAt()+int64(s.cfg.ResolveTimeout), t.detector.Due())
}

// resolve ends the open anomaly, if any, at the last point and appends it to changed.
func (t *trackedSeries) resolve(changed []*anomalyv1.Anomaly) []*anomalyv1.Anomaly {
	if change, a := t.detector.Resolve(t.detector.LastAt()); change != detect.None {
		return append(changed, t.message(a))
	}
	return changed
}

func (t *trackedSeries) message(a detect.Anomaly) *anomalyv1.Anomaly {
	m := &anomalyv1.Anomaly{
		Id: t.id, Series: t.name, Service: serviceOf(t.name), Direction: anomalyv1.Direction_DIRECTION_DOWN,
		Score: a.Score, Value: a.Value, Expected: a.Expected, Scale: a.Scale, Confidence: a.Confidence,
		StartTime: timestamppb.New(time.Unix(0, a.Start)), LastTime: timestamppb.New(time.Unix(0, a.Last)),
	}
	if a.Up {
		m.Direction = anomalyv1.Direction_DIRECTION_UP
	}
	if a.End != 0 {
		m.EndTime = timestamppb.New(time.Unix(0, a.End))
	}
	return m
}

// serviceOf returns the service that a series describes. For an edge, that is the server.
func serviceOf(n *anomalyv1.Series) string {
	if strings.HasPrefix(n.GetName(), "edge.") {
		return n.GetLabels()["server"]
	}
	return n.GetLabels()["service"]
}
