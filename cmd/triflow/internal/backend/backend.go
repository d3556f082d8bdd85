// Package backend reads a time range from Jaeger, Tempo, Prometheus or the ClickHouse tables of the
// OpenTelemetry Collector, and produces OTLP. It never writes to a backend.
package backend

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/translator/convert"
)

const (
	// baseline is the time before the requested range that is also read.
	baseline = 20 * time.Minute
	// concurrency limits the requests in flight.
	concurrency = 4
	// overrun is the factor by which data may exceed a limit that was applied to an estimate.
	overrun = 4
	// maxWarnings limits the warnings about one backend.
	maxWarnings = 10
)

var errNoData = errors.New("no data")

// Kind is a type of backend.
type Kind string

// The supported backends.
const (
	Jaeger     Kind = "Jaeger"
	Tempo      Kind = "Tempo"
	ClickHouse Kind = "ClickHouse"
	Prometheus Kind = "Prometheus"
)

// Endpoint locates a backend. Only Kind and URL are required.
type Endpoint struct {
	Kind Kind
	// URL may have a user and a password. Except for ClickHouse, a password without a user is a bearer token.
	URL settings.URL
	// Token is a bearer token, and Tenant the value of X-Scope-OrgID. ClickHouse uses neither.
	Token, Tenant string
	RootCAs       *x509.CertPool
}

// String names the backend without its credentials.
func (e Endpoint) String() string { return fmt.Sprintf("%s at %s", e.Kind, e.URL) }

// Range is the interval [Start, End).
type Range struct{ Start, End time.Time }

// String formats the range in UTC.
func (r Range) String() string {
	return r.Start.UTC().Format(time.RFC3339) + " to " + r.End.UTC().Format(time.RFC3339)
}

func (r Range) duration() time.Duration { return r.End.Sub(r.Start) }

func (r Range) contains(t time.Time) bool { return !t.Before(r.Start) && t.Before(r.End) }

// prefix returns the start of r, up to the given length.
func (r Range) prefix(length time.Duration) Range {
	return Range{Start: r.Start, End: r.Start.Add(min(length, r.duration()))}
}

func (r Range) split(length time.Duration) (parts []Range) {
	for ; r.Start.Before(r.End); r.Start = r.Start.Add(length) {
		parts = append(parts, r.prefix(length))
	}
	return parts
}

// limits bounds the data that is read from one backend. More is sampled or left out, with a warning.
type limits struct {
	spans, logRecords, metricPoints int
	// tempoTraces is low because each trace needs a request.
	tempoTraces int
	// prometheusSamples counts each bucket of a histogram.
	prometheusSamples int
}

func defaultLimits() limits {
	return limits{spans: 500_000, logRecords: 200_000, metricPoints: 500_000, tempoTraces: 8000, prometheusSamples: 5_000_000}
}

// Output receives the results of Fetch. Its functions are not called concurrently.
type Output struct {
	// Request receives protobuf export requests, in no particular order.
	Request func(otlp.Signal, []byte) error
	// Progress receives the current step and the share of it that is done.
	Progress func(step string, done float64)
}

// source is a backend that has answered a first request.
type source interface {
	read(ctx context.Context, d *download) error
	close()
}

// Fetch reads r, whose times must be whole seconds, and a baseline before it. The warnings describe
// all data that was sampled or left out. It is an error if the first backend has no data in r.
func Fetch(ctx context.Context, endpoints []Endpoint, r Range, out Output) (warnings []string, err error) {
	return fetch(ctx, endpoints, r, defaultLimits(), out)
}

func fetch(ctx context.Context, endpoints []Endpoint, r Range, limits limits, out Output) (warnings []string, err error) {
	whole := Range{Start: r.Start.Add(-baseline), End: r.End}

	// Report a wrong address or token before any long download.
	var sources []source

	for _, e := range endpoints {
		out.Progress("Connecting to "+string(e.Kind), 0)

		s, err := connect(ctx, e, whole)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", e, err)
		}
		defer s.close()

		sources = append(sources, s)
	}

	for i, e := range endpoints {
		d := &download{whole: whole, limits: limits, writer: convert.NewWriter(out.Request), progress: out.Progress}

		err := d.run(ctx, sources[i], r)
		if i > 0 && errors.Is(err, errNoData) {
			d.warnings = []string{err.Error()}
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", e, err)
		}

		for _, warning := range d.warnings {
			warnings = append(warnings, fmt.Sprintf("%s: %s", e.Kind, warning))
		}
	}
	return warnings, nil
}

func connect(ctx context.Context, e Endpoint, whole Range) (source, error) {
	if e.Kind == ClickHouse {
		return connectClickHouse(ctx, e)
	}

	c, err := newClient(e)
	if err != nil {
		return nil, err
	}

	var s source

	switch e.Kind {
	case Jaeger:
		s, err = connectJaeger(ctx, c)
	case Tempo:
		s, err = connectTempo(ctx, c, whole)
	default:
		s, err = connectPrometheus(ctx, c, whole)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return s, nil
}

// download is the state of reading one backend. Its methods are safe for concurrent use.
type download struct {
	// whole includes the baseline.
	whole  Range
	limits limits

	mu          sync.Mutex // guards the fields below
	writer      *convert.Writer
	warnings    []string
	progress    func(step string, done float64)
	step        string
	done, total float64
}

func (d *download) run(ctx context.Context, s source, requested Range) error {
	if err := s.read(ctx, d); err != nil {
		return err
	}

	first, last := d.writer.Extent()
	if last.Before(requested.Start) {
		if len(d.warnings) > 0 {
			return fmt.Errorf("%w was read from %s: %s", errNoData, requested, d.warnings[len(d.warnings)-1])
		}
		return fmt.Errorf("%w from %s; check --start, --end and the retention of the backend", errNoData, requested)
	}
	if !first.Before(requested.Start) {
		d.warn("no data before %s, so a fault that began by then has no baseline", first.UTC().Format(time.RFC3339))
	}
	return d.writer.Flush()
}

// write gives use exclusive access to the writer.
func (d *download) write(use func(*convert.Writer) error) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	return use(d.writer)
}

// warn adds a warning unless it is a repetition.
func (d *download) warn(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if text := fmt.Sprintf(format, args...); len(d.warnings) < maxWarnings && !slices.Contains(d.warnings, text) {
		d.warnings = append(d.warnings, text)
	}
}

// sampleTraces returns the share of traces that reduces count units to limit. The caller must select
// that share uniformly.
func (d *download) sampleTraces(count, limit int, unit string) (share float64, err error) {
	if count <= limit {
		return 1, nil
	}

	const hexDigits = 4

	sampling, err := threshold.FromProbability(float64(limit)/float64(count), hexDigits)
	if err != nil {
		return 0, err
	}

	share = sampling.Probability()
	d.warn("read a uniform sample of %.2g%% of the traces, because about %d %s exceed the limit of %d; counts are extrapolated, and a shorter range shows rarer faults",
		min(100*share, 99), count, unit, limit)

	d.mu.Lock()
	defer d.mu.Unlock()

	d.writer.Sampling = sampling
	return share, nil
}

// begin starts a step that consists of the given number of tasks.
func (d *download) begin(step string, tasks int) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.step = step
	d.done = 0
	d.total = float64(tasks)
}

// advance records finished tasks, or a part of one.
func (d *download) advance(tasks float64) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.done += tasks
	d.progress(d.step, min(1, d.done/d.total))
}

// forEach calls visit concurrently, and stops at the first error.
func forEach[T any](ctx context.Context, items []T, visit func(context.Context, T) error) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)

	for _, item := range items {
		if groupCtx.Err() != nil {
			break
		}
		group.Go(func() error { return visit(groupCtx, item) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}
