// Package monitor evaluates series in event time and publishes their anomalies.
//
// Each point is judged once. A late point is stored and counted, but changes no anomaly.
//
// Series are grouped by tenant, signal and service, and each group has its own watermarks. A window of
// the series derived from spans and logs is read from the metric store when the complete watermark has
// passed it. OTLP metrics are evaluated as they are written. After a restart, the points that follow
// the snapshot of the baselines are read from the metric store.
//
// An OTLP stream without anomalies is packed into bytes between its points. Most seasonal bins and the
// detectors of idle streams are in a scratch file.
//
// Integer times are in Unix nanoseconds unless stated otherwise.
package monitor

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/internal/fairshare"
	"github.com/triflow/triflow/internal/seqmap"
	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/anomaly/multivariate"
	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/joint"
	"github.com/triflow/triflow/services/anomaly/internal/track"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const (
	millisecond = int64(time.Millisecond)
	step        = int64(eventtime.Step)
	maxLateness = int64(eventtime.MaxLateness)

	traces  = handoffv1.Signal_SIGNAL_TRACES
	logs    = handoffv1.Signal_SIGNAL_LOGS
	metrics = handoffv1.Signal_SIGNAL_METRICS
)

// MetricStore is the part of metricstore.Store that a Monitor reads.
type MetricStore interface {
	ViewDerived(ctx context.Context, sets [][]*labels.Matcher, view func([]metricstore.DerivedSeries) error) error
	Updates() (logs map[string]metricstore.UpdateLogs, revision uint64)
	ListStreams(ctx context.Context, start, end int64) ([]*metricstore.StreamRef, error)
	DecodeStreamRef(ctx context.Context, encoded []byte) *metricstore.StreamRef
	ReadPoints(ctx context.Context, ref *metricstore.StreamRef, start, end int64) ([]metricstore.Point, error)
}

// Options configures a Monitor.
type Options struct {
	Detector                  detect.Options
	Multivariate              multivariate.Method
	ResolveTimeout, SeriesTTL time.Duration
	// MaxSeries applies separately to the series of spans, the series of logs and OTLP streams.
	MaxSeries int
	// HistoryPoints is the default number of points in the result of a query.
	HistoryPoints int
	Store         MetricStore
	Anomalies     *anomalystore.Store
	Now           func() time.Time
	Memory        *membudget.Budget // may be nil
}

// Monitor detects anomalies. It is safe for concurrent use, but calls to Evaluate must not overlap.
type Monitor struct {
	opts           Options
	watermarks     *watermark.Tracker
	metricProgress progress.Tracker
	completed      chan struct{} // see WindowCompleted

	saveMu          sync.Mutex // keeps checkpoints in order and guards the next two fields
	checkpointBytes int        // size of the last checkpoint
	compressor      *s2.Writer

	// mu guards the fields below and all groups. The only I/O under it is to the scratch file, and
	// reads of the points of one stream or one chart.
	mu          sync.Mutex
	groups      map[watermark.Key]*group
	groupPools  map[handoffv1.Signal]*fairshare.Pool
	seriesPools map[handoffv1.Signal]*fairshare.Pool
	limited     map[string]int64 // by tenant, the wall clock time at which a series last exceeded the limit
	joint       *joint.Set
	workspace   *track.Workspace
	current     watermark.Watermarks
	unevaluated map[ledgerKey]map[string]uint64   // points by reason
	restored    map[anomalyKey]*anomalyv1.Anomaly // open before a restart or a merge, and not yet reproduced
	merges      map[string]map[string]string      // pending, by tenant and merged template
	logPosition []byte
	decoder     increments.Decoder // reused by StageIncrements

	streams        map[string]*seqmap.Map[stream] // by tenant and ID
	streamsCreated uint64
	streamConfigs  [detect.Untyped + 1]*track.Config // by kind
	revision       uint64                            // of the last write of OTLP metrics that was evaluated
	admitted       []admittedPoint                   // reused by StageMetrics
	unread         map[*stream]bool                  // streams with stored points that must be read; see readBack
	readErr        error                             // see readBack
	points         []detect.Point                    // reused by evaluateSamples

	// Reused by pack and unpack.
	spareSeries               [][]streamSeries
	packedStream, packedTrack []byte
	// packedBytes is the capacity of stream.packed in all streams.
	packedBytes int64

	// Wall clock times of New and of the last periodic tasks.
	started, maintained, expired, snapshotted int64
}

// New returns a Monitor that continues from the stored checkpoint. Call LoadBaselines and CatchUp
// before other methods.
func New(opts Options) (*Monitor, error) {
	n := opts.MaxSeries
	m := &Monitor{
		opts: opts, groups: map[watermark.Key]*group{}, limited: map[string]int64{},
		groupPools:  map[handoffv1.Signal]*fairshare.Pool{traces: fairshare.New(n), logs: fairshare.New(n)},
		seriesPools: map[handoffv1.Signal]*fairshare.Pool{traces: fairshare.New(n), logs: fairshare.New(n), metrics: fairshare.New(n)},
		unevaluated: map[ledgerKey]map[string]uint64{}, restored: map[anomalyKey]*anomalyv1.Anomaly{},
		merges: map[string]map[string]string{}, streams: map[string]*seqmap.Map[stream]{}, unread: map[*stream]bool{},
	}
	m.current.Services = map[watermark.Key]watermark.Marks{}
	m.workspace = track.NewWorkspace(opts.Anomalies.Scratch())
	m.compressor = newCheckpointCompressor()
	m.completed = make(chan struct{}, 1)
	m.started = m.now()
	m.snapshotted = m.now()
	m.joint = m.newJoint()
	if err := m.load(); err != nil {
		return nil, err
	}
	return m, nil
}

func (m *Monitor) now() int64 { return m.opts.Now().UnixNano() }

// Frontier returns the receive time up to which all signals have been stored. It waits at most hold
// for a service that is down.
func (m *Monitor) Frontier(hold time.Duration) time.Time {
	return time.Unix(0, m.watermarks.Frontier(m.now(), hold))
}

// AddProgress records the progress of an assembly or logs replica.
func (m *Monitor) AddProgress(in *anomalyv1.ReportProgressRequest) {
	if completesWindow := m.watermarks.AddProgress(m.now(), in); !completesWindow {
		return
	}

	select {
	case m.completed <- struct{}{}:
	default:
	}
}

// ReportMetricProgress passes the progress of OTLP metrics to the watermarks. Call it about every second
// and after WindowCompleted. Calls must not overlap.
func (m *Monitor) ReportMetricProgress() {
	m.watermarks.AddProgress(m.now(), m.metricProgress.ReportChanges("anomaly", metrics))
}

// EndInput lets Evaluate reach the end of a finite input, all of which must be stored.
func (m *Monitor) EndInput() {
	m.ReportMetricProgress()
	m.watermarks.EndInput()
}

// WindowCompleted receives a value when a report of progress has completed a window of a signal. The
// watermark of a tenant then waits for ReportMetricProgress.
func (m *Monitor) WindowCompleted() <-chan struct{} { return m.completed }

// AddBacklog records the backlog of an ingestion instance.
func (m *Monitor) AddBacklog(in *anomalyv1.ReportBacklogRequest) {
	m.watermarks.AddBacklog(m.now(), in)
}

// CurrentWatermarks returns the event times up to which the telemetry of each tenant has been stored.
func (m *Monitor) CurrentWatermarks() watermark.Watermarks {
	return m.watermarks.ComputeTenants(m.now())
}

// reason says why a point was not evaluated.
type reason string

const (
	reasonLate         reason = "late"
	reasonNameTooLong  reason = "name_too_long"
	reasonNoMetadata   reason = "no_metadata"
	reasonNotFinite    reason = "not_finite"
	reasonReservedName reason = "reserved_name"
	reasonSeriesLimit  reason = "series_limit"
)

type ledgerKey struct {
	Tenant string
	Signal handoffv1.Signal
}

// Unevaluated returns the number of a tenant's points that could not be evaluated, by reason.
func (m *Monitor) Unevaluated(tenant string) (ofSpans, ofLogs, ofMetrics map[string]uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()

	of := func(signal handoffv1.Signal) map[string]uint64 {
		return maps.Clone(m.unevaluated[ledgerKey{tenant, signal}])
	}
	return of(traces), of(logs), of(metrics)
}

func (m *Monitor) countUnevaluated(tenant string, signal handoffv1.Signal, reason reason, points int) {
	key := ledgerKey{tenant, signal}
	if m.unevaluated[key] == nil {
		m.unevaluated[key] = map[string]uint64{}
	}

	m.unevaluated[key][string(reason)] += uint64(points)
}

// Stats holds totals over all tenants.
type Stats struct {
	Series, OpenAnomalies int64
	Unevaluated           map[string]int64 // points by reason
	// PackedBytes is the memory of the packed OTLP streams. It includes the detectors that are not on disk.
	PackedBytes int64
}

// Stats returns the current totals.
func (m *Monitor) Stats() Stats {
	m.mu.Lock()
	defer m.mu.Unlock()

	out := Stats{Series: int64(m.seriesPools[metrics].Used() + m.seriesPools[traces].Used() + m.seriesPools[logs].Used()), Unevaluated: map[string]int64{}}
	out.PackedBytes = m.packedBytes

	for _, g := range m.groups {
		for _, a := range g.absences {
			if a.End == 0 {
				out.OpenAnomalies++
			}
		}

		for s := range g.anomalous {
			if s.HasOpenAnomaly() {
				out.OpenAnomalies++
			}
		}
	}

	for _, reasons := range m.unevaluated {
		for reason, n := range reasons {
			out.Unevaluated[reason] += int64(n)
		}
	}
	return out
}
