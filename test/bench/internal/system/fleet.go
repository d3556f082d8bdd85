package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	collectorlogs "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	collectormetrics "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collectortrace "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/test/bench/internal/fleet"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/harness/program"
)

// FleetSuite measures the cost of watching many healthy services with default settings, and the time
// until their faults are diagnosed.
type FleetSuite struct {
	// Baseline is an optional binary that runs at the same time as Triflow.
	Baseline string
	Services int
	Phases   FleetPhases
}

// FleetPhases holds the consecutive phases of a run, in event time.
type FleetPhases struct {
	// History is sent at full speed, and the others in real time. Cost is measured during Steady.
	History, Settle, Steady time.Duration
	// Fault is the duration of each fault and of the pause after it. Zero skips the faults.
	Fault time.Duration
}

// fleetResult is the result of one binary.
type fleetResult struct {
	exported       fleet.Counts // during the steady phase
	cores          float64
	faultCores     float64 // during the faults and the pauses after them
	writtenBytes   int64   // during the steady phase
	rss, peakRSS   int64
	delays         []string // one per fault
	otherIncidents int
}

// Measure runs each binary once and prints the results to progress.
func (s FleetSuite) Measure(ctx context.Context, env report.Environment, binary, dir string, progress io.Writer) (report.Section, error) {
	subjects := []struct{ name, binary string }{{"`triflow all`", binary}, {"baseline", s.Baseline}}
	if s.Baseline == "" {
		subjects = subjects[:1]
	}

	results := make([]fleetResult, len(subjects))

	group, ctx := errgroup.WithContext(ctx)
	for i, subject := range subjects {
		group.Go(func() (err error) {
			if results[i], err = s.measure(ctx, subject.binary, dir); err != nil {
				return fmt.Errorf("%s: %w", subject.name, err)
			}
			return nil
		})
	}

	if err := group.Wait(); err != nil {
		return report.Section{}, err
	}

	var rows strings.Builder

	for i, r := range results {
		megabytesPerSecond := float64(r.writtenBytes) / 1e6 / s.Phases.Steady.Seconds()

		if _, err := fmt.Fprintf(io.MultiWriter(&rows, progress), "| %s | %.3f | %.3f | %.2f | %s | %s | %s | %d |\n", subjects[i].name, r.cores, r.faultCores,
			megabytesPerSecond, report.Mebibytes(r.rss), report.Mebibytes(r.peakRSS), strings.Join(r.delays, ", "), r.otherIncidents); err != nil {
			return report.Section{}, err
		}
	}

	exported := results[0].exported
	rate := func(n int) string { return report.Thousands(float64(n) / s.Phases.Steady.Seconds()) }
	return report.Section{Title: fmt.Sprintf("Watching %d services", s.Services), Text: fmt.Sprintf(`%s
%d services with %d pods each send %s spans/s, %s log records/s and %s metric series to a process
with default settings. After %v of history at full speed and %v in real time, CPU, writes and RSS are measured
for %v. Four services then become slow or fail in turn, for %v each. A delay is the time until an
incident has that service as its first cause. Peak RSS covers the whole run. A baseline runs at the same time.

| Process | cores | cores with faults | MB/s written | RSS | peak RSS | delays | other incidents |
|---|--:|--:|--:|--:|--:|---|--:|
%s`, env, s.Services, fleet.PodsPerService, rate(exported.Spans), rate(exported.Records),
		report.Thousands(float64(s.Services*fleet.PodsPerService*fleet.SeriesPerPod)),
		s.Phases.History, s.Phases.Settle, s.Phases.Steady, s.Phases.Fault, &rows)}, nil
}

func (s FleetSuite) measure(ctx context.Context, binary, dir string) (result fleetResult, err error) {
	t, err := startTriflow(ctx, binary, dir)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()

	conn, err := grpc.NewClient(t.otlp, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return result, err
	}
	defer conn.Close()

	start := time.Now().Truncate(time.Second).Add(-s.Phases.History)
	r := &fleetRun{triflow: t, conn: conn, system: fleet.New(s.Services, start), now: start, incidents: map[string]bool{}}
	for time.Since(r.now) > 2*time.Second {
		if err := r.send(ctx, time.Second); err != nil {
			return result, err
		}
	}
	if err := r.send(ctx, s.Phases.Settle); err != nil {
		return result, err
	}
	if result, err = r.measureCost(ctx, s.Phases.Steady); err != nil {
		return result, err
	}
	if _, err := r.newCauses(ctx); err != nil {
		return result, err
	}
	var faults []fleet.Fault
	if s.Phases.Fault > 0 {
		faults = r.system.Faults()
	}

	beforeFaults, err := t.CPU()
	if err != nil {
		return result, err
	}

	found := 0
	for _, fault := range faults {
		delay, err := r.inject(ctx, fault, s.Phases.Fault)
		if err != nil {
			return result, err
		}

		text := "missed"
		if delay > 0 {
			text = fmt.Sprintf("%.0f s", delay.Seconds())
			found++
		}

		result.delays = append(result.delays, text)
	}

	afterFaults, err := t.CPU()
	if err != nil {
		return result, err
	}

	if len(faults) > 0 {
		result.faultCores = (afterFaults - beforeFaults).Seconds() / (2 * s.Phases.Fault.Seconds() * float64(len(faults)))
	}

	result.otherIncidents = len(r.incidents) - found
	result.peakRSS, err = t.PeakRSS()
	return result, err
}

// fleetRun sends the telemetry of a fleet to one process.
type fleetRun struct {
	*triflow
	conn   *grpc.ClientConn
	system *fleet.System
	now    time.Time // start of the next second to send
	// incidents holds the IDs seen so far. The value is true if the incident precedes the current fault.
	incidents map[string]bool
}

func (r *fleetRun) measureCost(ctx context.Context, d time.Duration) (fleetResult, error) {
	before, err := r.CPU()
	if err != nil {
		return fleetResult{}, err
	}

	writtenBefore, err := r.WrittenBytes()
	if err != nil {
		return fleetResult{}, err
	}

	r.system.Exported = fleet.Counts{}
	if err := r.send(ctx, d); err != nil {
		return fleetResult{}, err
	}

	after, cpuErr := r.CPU()
	rss, rssErr := r.RSS()
	written, writtenErr := r.WrittenBytes()

	result := fleetResult{exported: r.system.Exported, cores: float64(after-before) / float64(d), writtenBytes: written - writtenBefore, rss: rss}
	return result, errors.Join(cpuErr, rssErr, writtenErr)
}

// inject applies a fault for d and then pauses for d. It returns the time until a new incident has the
// faulty service as its first cause, or 0 if none does.
func (r *fleetRun) inject(ctx context.Context, fault fleet.Fault, d time.Duration) (delay time.Duration, err error) {
	const pollInterval = 2 * time.Second

	for id := range r.incidents {
		r.incidents[id] = true
	}

	r.system.Fault = fault
	for start := r.now; r.now.Sub(start) < 2*d; {
		if r.now.Sub(start) >= d {
			r.system.Fault = fleet.Fault{}
		}
		if err := r.send(ctx, pollInterval); err != nil {
			return 0, err
		}

		causes, err := r.newCauses(ctx)
		if err != nil {
			return 0, err
		}
		if delay == 0 && slices.Contains(causes, fault.Service) {
			delay = time.Since(start)
		}
	}
	return delay, nil
}

// newCauses records all incidents and returns the first causes of those that followed the current fault.
func (r *fleetRun) newCauses(ctx context.Context) (services []string, err error) {
	var list diagnosisv1.ListIncidentsResponse
	if err := r.call(ctx, http.MethodGet, "/api/v1/incidents?page_size=200", nil, &list); err != nil {
		return nil, err
	}

	for _, incident := range list.GetIncidents() {
		if r.incidents[incident.GetId()] {
			continue
		}

		r.incidents[incident.GetId()] = false
		if causes := incident.GetCauses(); len(causes) > 0 {
			services = append(services, causes[0].GetService())
		}
	}
	return services, nil
}

// send exports the telemetry of the next d, one second at a time and never ahead of the clock.
func (r *fleetRun) send(ctx context.Context, d time.Duration) error {
	for end := r.now.Add(d); r.now.Before(end); r.now = r.now.Add(time.Second) {
		if err := program.Sleep(ctx, time.Until(r.now.Add(time.Second))); err != nil {
			return err
		}

		if err := r.export(ctx, r.system.Second(r.now)); err != nil {
			return err
		}
	}
	return nil
}

func (r *fleetRun) export(ctx context.Context, b fleet.Batch) error {
	err := errors.Join(
		exportChunks(ctx, b.Spans, 200, func(ctx context.Context, chunk []*tracepb.ResourceSpans) error {
			_, err := collectortrace.NewTraceServiceClient(r.conn).Export(ctx, &collectortrace.ExportTraceServiceRequest{ResourceSpans: chunk})
			return err
		}),
		exportChunks(ctx, b.Metrics, 50, func(ctx context.Context, chunk []*metricspb.ResourceMetrics) error {
			_, err := collectormetrics.NewMetricsServiceClient(r.conn).Export(ctx, &collectormetrics.ExportMetricsServiceRequest{ResourceMetrics: chunk})
			return err
		}),
		exportChunks(ctx, b.Logs, 200, func(ctx context.Context, chunk []*logspb.ResourceLogs) error {
			_, err := collectorlogs.NewLogsServiceClient(r.conn).Export(ctx, &collectorlogs.ExportLogsServiceRequest{ResourceLogs: chunk})
			return err
		}),
	)
	if err != nil {
		return fmt.Errorf("export: %w", err)
	}
	return nil
}

// exportChunks exports at most n resources per request, and retries failures for two minutes.
func exportChunks[T any](ctx context.Context, resources []T, n int, export func(context.Context, []T) error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()

	for chunk := range slices.Chunk(resources, n) {
		for err := export(ctx, chunk); err != nil; err = export(ctx, chunk) {
			if program.Sleep(ctx, 500*time.Millisecond) != nil {
				return err
			}
		}
	}
	return nil
}
