package sequence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/successor"
	"github.com/triflow/triflow/pkg/truncate"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	seriesName   = "log.template.successor.ratio"
	saveInterval = 10 * time.Second
	// refreshInterval is how often active anomalies are repeated, because a restart of the anomaly
	// service ends them.
	refreshInterval = 15 * time.Second
	maxReportSize   = 200
	maxQuoteBytes   = 300
)

// Client is the part of AnomalyService that a Monitor uses.
type Client interface {
	ReportAnomalies(ctx context.Context, in *anomalyv1.ReportAnomaliesRequest, opts ...grpc.CallOption) (*anomalyv1.ReportAnomaliesResponse, error)
}

// Report evaluates the complete sequences and sends the changed anomalies. After an error, the next
// call sends them again. ctx must carry the tenant.
func (m *Monitor) Report(ctx context.Context, client Client) error {
	changes, saveErr := m.prepareReport(ctx)
	err := send(ctx, client, changes)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.synced = err == nil
	return errors.Join(saveErr, err)
}

// prepareReport returns the changes to send.
func (m *Monitor) prepareReport(ctx context.Context) (changes *anomalyv1.ReportAnomaliesRequest, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, ts := m.deps.Now(), &templates{catalog: m.deps.Catalog}
	m.evaluate(ctx, now.Add(-settleTime), ts)
	m.expire(now)
	refresh, changed := now.Sub(m.refreshed) >= refreshInterval, false
	if refresh {
		m.refreshed = now
	}
	changes = &anomalyv1.ReportAnomaliesRequest{}
	for key, s := range m.streams {
		for _, f := range s.Detector.Findings {
			switch {
			case m.synced && !f.Changed && (!refresh || f.End != 0):
			case f.Retracted || m.isDuplicate(key, f):
				changes.Retracted = append(changes.Retracted, identify(key, f))
			default:
				changes.Anomalies = append(changes.Anomalies, describe(key, f, ts))
			}
			changed, f.Changed = changed || f.Changed, false
		}
	}
	// Saving first ensures that a restart continues each reported anomaly.
	if m.dirty = m.dirty || changed; changed || now.Sub(m.saved) >= saveInterval {
		err = m.save()
	}
	return changes, err
}

func send(ctx context.Context, client Client, changes *anomalyv1.ReportAnomaliesRequest) error {
	for part := range slices.Chunk(changes.GetRetracted(), maxReportSize) {
		if _, err := client.ReportAnomalies(ctx, &anomalyv1.ReportAnomaliesRequest{Retracted: part}); err != nil {
			return fmt.Errorf("retract anomalies: %w", err)
		}
	}
	for part := range slices.Chunk(changes.GetAnomalies(), maxReportSize) {
		if _, err := client.ReportAnomalies(ctx, &anomalyv1.ReportAnomaliesRequest{Anomalies: part}); err != nil {
			return fmt.Errorf("report anomalies: %w", err)
		}
	}
	return nil
}

// isDuplicate reports whether a finding in sessions was also found in traces.
func (m *Monitor) isDuplicate(key streamKey, f *successor.Finding) bool {
	traces := m.streams[streamKey{key.Service, Trace}]
	return key.Scope == Session && traces != nil && slices.ContainsFunc(traces.Detector.Findings, func(o *successor.Finding) bool {
		return !o.Retracted && o.Successor == f.Successor && o.Start <= f.Last && f.Start <= o.Last
	})
}

// identify returns an anomaly with only the fields that determine its ID.
func identify(key streamKey, f *successor.Finding) *anomalyv1.Anomaly {
	name := entity.ServiceName(key.Service)
	labels := map[string]string{
		"service": name, "group_by": string(key.Scope),
		"template_id": formatID(f.Original.Template), "successor_id": formatID(f.Original.Successor),
	}
	if name != key.Service {
		labels["service_id"] = key.Service
	}
	return &anomalyv1.Anomaly{
		Kind: anomalyv1.AnomalyKind_ANOMALY_KIND_MISSING_SUCCESSOR, ServiceId: key.Service,
		Series: &anomalyv1.Series{Name: seriesName, Labels: labels}, StartTime: timestamp(f.Start),
	}
}

func describe(key streamKey, f *successor.Finding, ts *templates) *anomalyv1.Anomaly {
	text := func(id successor.Template) string {
		return truncate.Valid(cmp.Or(ts.lookup(id).row.GetTemplate(), formatID(id)), maxQuoteBytes)
	}
	a := identify(key, f)
	a.Direction, a.Unit = anomalyv1.Direction_DIRECTION_DOWN, "1"
	a.Value, a.Expected, a.Score = f.Observed.Share(), f.Usual.Share(), f.Score()
	a.Scale, a.Confidence = (a.GetExpected()-a.GetValue())/max(a.GetScore(), 1), math.Erf(a.GetScore()/math.Sqrt2)
	a.DetectTime, a.LastTime, a.EndTime = timestamp(f.Detect), timestamp(f.Last), timestamp(f.End)
	a.ExampleTraceIds, a.ExampleSessionIds = key.Scope.examples(f.Examples)
	a.Description = fmt.Sprintf(`In %s, "%s" is followed by "%s" in %.0f%% of %d %ss, usually %.0f%%.`,
		entity.ServiceName(key.Service), text(f.Template), text(f.Successor), 100*a.GetValue(), f.Observed.Total, key.Scope, 100*a.GetExpected())
	return a
}

// timestamp returns nil for 0.
func timestamp(unixNano int64) *timestamppb.Timestamp {
	if unixNano == 0 {
		return nil
	}
	return timestamppb.New(time.Unix(0, unixNano))
}
