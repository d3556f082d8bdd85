package collect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// fakeStores holds one series, and one trace and one log record per window, whose values change with
// each write.
type fakeStores struct {
	evidencev1.SeriesEvidenceServiceClient
	evidencev1.LogEvidenceServiceClient
	values    map[evidencev1.Source]map[int64]float64
	written   []*evidencev1.Update
	revision  uint64 // in microseconds
	watermark int64
	now       time.Time
	traceErr  error
	ledger    []*evidencev1.Series
	// spanSeries, if set, replaces the series that are derived from spans.
	spanSeries []*evidencev1.Series
	metrics    []*evidencev1.Metric
	// requests has those for other series than the ledger.
	requests []*evidencev1.ReadSeriesRequest
	// strata counts the strata that were read.
	strata int
	// maxEvents, if set, limits the events of one response.
	maxEvents int
}

const (
	spans  = evidencev1.Source_SOURCE_SPANS
	logs   = evidencev1.Source_SOURCE_LOGS
	traces = evidencev1.Source_SOURCE_STORED_TRACES
)

func newFakeStores() (*fakeStores, *Collector) {
	f := &fakeStores{values: map[evidencev1.Source]map[int64]float64{spans: {}, logs: {}, traces: {}}, now: time.Unix(0, 0)}
	return f, New(Clients{f, f, f, f}, knowledge.Default(), func() time.Time { return f.now }, 128<<20)
}

func window(n int) evidence.Time { return evidence.Time(3_600_000 + 5000*n) }

func windows(from, to int) evidence.Range {
	return evidence.Range{Start: window(from), End: window(to)}
}

func (f *fakeStores) write(n int, sources ...evidencev1.Source) {
	for _, source := range sources {
		f.values[source][int64(window(n))]++
		f.revision++
		f.written = append(f.written, &evidencev1.Update{Tenant: "a", Source: source, Range: toProto(windows(n-1, n)), Revision: f.revision})
	}
}

func (f *fakeStores) times(source evidencev1.Source, start, end int64) []int64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.values[source])), func(t int64) bool { return t <= start || t > end })
}

func (f *fakeStores) ListUpdates(_ context.Context, in *evidencev1.ListUpdatesRequest, _ ...grpc.CallOption) (*evidencev1.ListUpdatesResponse, error) {
	out := &evidencev1.ListUpdatesResponse{Watermark: f.watermark}

	for _, u := range f.written {
		out.Revision = u.GetRevision()

		if u.GetRevision() > in.GetAfterRevision() {
			out.Updates = append(out.Updates, u)
		}
	}

	return out, nil
}

func (f *fakeStores) ListMetrics(context.Context, *evidencev1.ListMetricsRequest, ...grpc.CallOption) (*evidencev1.ListMetricsResponse, error) {
	return &evidencev1.ListMetricsResponse{Metrics: f.metrics}, nil
}

func (f *fakeStores) ReadSeries(ctx context.Context, in *evidencev1.ReadSeriesRequest, _ ...grpc.CallOption) (*evidencev1.ReadSeriesResponse, error) {
	if in.GetView() == evidencev1.SpanView_SPAN_VIEW_LEDGER {
		out := &evidencev1.ReadSeriesResponse{}

		for _, s := range f.ledger {
			if in.GetExclusive() && !slices.Contains(in.GetServices(), s.GetAttributes()[spanseries.Service]) {
				continue
			}

			part := &evidencev1.Series{Id: s.GetId(), Signal: s.GetSignal(), Name: s.GetName(), Attributes: s.GetAttributes()}

			for i, t := range s.GetTimes() {
				if (in.GetHistory() || t > in.GetRange().GetStart()) && t <= in.GetRange().GetEnd() {
					part.Times = append(part.Times, t)
					part.Values = append(part.Values, s.GetValues()[i])
				}
			}

			if len(part.GetTimes()) > 0 {
				out.Series = append(out.Series, part)
			}
		}

		return out, nil
	}

	f.requests = append(f.requests, proto.CloneOf(in))

	if f.spanSeries != nil && in.GetSource() == spans {
		return &evidencev1.ReadSeriesResponse{Series: f.spanSeries}, nil
	}

	start := in.GetRange().GetStart()
	if in.GetHistory() {
		start -= time.Minute.Milliseconds()
	}

	s := &evidencev1.Series{Resource: &evidencev1.Resource{ServiceId: tenant.FromContext(ctx)}, Signal: string(evidence.Items)}
	if s.Times = f.times(in.GetSource(), start, in.GetRange().GetEnd()); len(s.GetTimes()) == 0 {
		return nil, nil
	}

	for _, t := range s.GetTimes() {
		s.Values = append(s.Values, f.values[in.GetSource()][t])
	}
	return &evidencev1.ReadSeriesResponse{Series: []*evidencev1.Series{s}}, nil
}

func (f *fakeStores) SampleTraces(ctx context.Context, in *evidencev1.SampleTracesRequest, _ ...grpc.CallOption) (*evidencev1.SampleTracesResponse, error) {
	if f.strata++; f.traceErr != nil {
		return nil, f.traceErr
	}

	out := new(evidencev1.SampleTracesResponse)
	times := f.times(traces, in.GetRange().GetStart(), in.GetRange().GetEnd())

	for _, t := range times {
		span := &evidencev1.Span{Parent: -1, Entity: tenant.FromContext(ctx)}
		if in.GetWithAttributes() {
			span.Attributes = []*evidencev1.Attribute{{Key: "customer.id", Value: tenant.FromContext(ctx)}}
		}

		out.Traces = append(out.Traces, &evidencev1.Trace{Id: fmt.Append(nil, t), Start: t, Weight: f.values[traces][t], Spans: []*evidencev1.Span{span}})
	}
	return out, nil
}

func (f *fakeStores) ListKubernetesEvents(_ context.Context, in *evidencev1.ListKubernetesEventsRequest, _ ...grpc.CallOption) (*evidencev1.ListKubernetesEventsResponse, error) {
	out := new(evidencev1.ListKubernetesEventsResponse)
	for _, t := range f.times(logs, in.GetRange().GetStart(), in.GetRange().GetEnd()) {
		out.Events = append(out.Events, &evidencev1.KubernetesEvent{Time: t, Kind: "Node", Name: "node1", Warning: true})
	}

	if f.maxEvents > 0 && len(out.GetEvents()) > f.maxEvents {
		out.Events = out.GetEvents()[:f.maxEvents]
		out.Truncated = true
	}

	return out, nil
}

func (*fakeStores) ListTemplates(context.Context, *logsv1.ListTemplatesRequest, ...grpc.CallOption) (*logsv1.ListTemplatesResponse, error) {
	return &logsv1.ListTemplatesResponse{Templates: []*logsv1.LogTemplate{{Template: "text"}}}, nil
}

func collectFor(t require.TestingT, c *Collector, name string, req Request) *evidence.Snapshot {
	s, err := c.Collect(tenant.NewContext(context.Background(), name), req)
	require.NoError(t, err)
	require.NoError(t, s.Validate())
	return s
}

func TestKeptTracesEqualThoseThatAreOpenedAgain(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f, c := newFakeStores()
		f.watermark = int64(window(1000))
		for range 15 {
			f.write(rapid.IntRange(-10, 10).Draw(t, "window"), rapid.SliceOfN(rapid.SampledFrom([]evidencev1.Source{spans, logs, traces}), 0, 3).Draw(t, "sources")...)
			name := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "tenant")
			req := Request{Range: windows(rapid.IntRange(-1, 2).Draw(t, "start"), rapid.IntRange(8, 10).Draw(t, "end")), Baselines: []evidence.Range{windows(0, 3)}}
			kept := collectFor(t, c, name, req)
			req.IsAdHoc = true
			require.Equal(t, collectFor(t, c, name, req), kept)
		}
	})
}

func TestSlidingRangeOpensOnlyNewTraces(t *testing.T) {
	f, c := newFakeStores()
	for n := range 101 {
		f.write(n, spans, traces)
	}
	collectFor(t, c, "a", Request{Range: windows(0, 100)})

	f.strata = 0
	f.write(101, spans, traces)
	require.Len(t, collectFor(t, c, "a", Request{Range: windows(1, 101)}).Traces, 102)
	require.Equal(t, 1, f.strata)
}

func TestBaselineAddsSeriesAndTraces(t *testing.T) {
	f, c := newFakeStores()
	for _, n := range []int{1, 100, 500} {
		f.write(n, spans, traces)
	}

	s := collectFor(t, c, "a", Request{Range: windows(490, 500), Baselines: []evidence.Range{windows(0, 10)}})
	require.Equal(t, []evidence.Time{window(1), window(500)}, s.Series[0].Times)
	require.Len(t, s.Traces, 2)
}

func TestTraceErrorIsWarningAndNotKept(t *testing.T) {
	f, c := newFakeStores()
	f.write(1, spans, traces)
	f.traceErr = errors.New("unavailable")
	req := Request{Range: windows(0, 10)}
	require.Equal(t, []string{"Traces are incomplete: sample traces: unavailable."}, collectFor(t, c, "a", req).Warnings)

	f.traceErr = nil
	require.Len(t, collectFor(t, c, "a", req).Traces, 1)
}

func TestCompleteFollowsWatermarkUntilWritesEnd(t *testing.T) {
	f, c := newFakeStores()
	f.write(8, spans)
	f.watermark = int64(window(5))
	req := Request{Range: windows(0, 10)}
	require.Equal(t, window(5), collectFor(t, c, "a", req).Complete)

	f.now = f.now.Add(time.Minute)
	require.Equal(t, window(8), collectFor(t, c, "a", req).Complete)
}

func TestUpdatesMergesRangesSinceCursor(t *testing.T) {
	f, c := newFakeStores()
	f.write(9, spans)

	_, cursor, err := c.Updates(t.Context(), 0)
	require.NoError(t, err)
	f.write(9, traces)
	f.write(2, logs)
	f.write(1, spans)

	got, _, err := c.Updates(t.Context(), cursor)
	require.NoError(t, err)
	require.Equal(t, map[string][]evidence.Range{"a": {windows(0, 2), windows(8, 9)}}, got)
}

func TestLateSpanOfAnOldTraceUpdatesOnlyItsOwnTime(t *testing.T) {
	f, c := newFakeStores()
	f.write(1, spans, traces)

	_, cursor, err := c.Updates(t.Context(), 0)
	require.NoError(t, err)

	f.revision += uint64((10 * time.Minute).Microseconds())
	f.write(120, spans)
	f.write(1, traces)

	got, _, err := c.Updates(t.Context(), cursor)
	require.NoError(t, err)
	require.Equal(t, map[string][]evidence.Range{"a": {windows(119, 120)}}, got)
}

func TestLeastRecentlyUsedAndIdleStrataAreEvicted(t *testing.T) {
	now := time.Unix(0, 0)
	opened := newOpenedTraces(2*stratumBytes, func() time.Time { return now })

	for _, name := range []string{"a", "b", "a", "c"} {
		opened.put(stratum{key: stratumKey{tenant: name}, sizeBytes: stratumBytes})
	}

	require.ElementsMatch(t, []stratumKey{{tenant: "a"}, {tenant: "c"}}, slices.Collect(maps.Keys(opened.byKey)))

	now = now.Add(2 * maxStratumIdle)
	opened.expire()
	require.Zero(t, opened.sizeBytes)
}

func TestEventsThatExceedOneResponseAreReadInParts(t *testing.T) {
	f, c := newFakeStores()
	for n := 1; n <= 120; n++ {
		f.write(n, logs)
	}

	req := Request{Range: windows(0, 120)}
	want := collectFor(t, c, "a", req)
	require.NotEmpty(t, want.Changes)

	// A minute has 12 events.
	f.maxEvents = 12
	require.Equal(t, want, collectFor(t, c, "a", req))

	f.maxEvents = 11
	require.Equal(t, []string{"Kubernetes events are incomplete: the scan limit was reached."}, collectFor(t, c, "a", req).Warnings)
}

func TestSampleThatExceedsItsMemoryIsPartlyReused(t *testing.T) {
	f, c := newFakeStores()
	for n := range 101 {
		f.write(n, spans, traces)
	}

	req := Request{Range: windows(0, 100)}
	want := collectFor(t, c, "a", req)
	all := f.strata

	c.opened = newOpenedTraces(c.opened.sizeBytes/2, c.now)
	collectFor(t, c, "a", req)

	f.strata = 0
	require.Equal(t, want, collectFor(t, c, "a", req))
	require.InDelta(t, all/2, f.strata, float64(all)/10)
}

func TestOpenedTracesLastFromOneAnalysisToTheNext(t *testing.T) {
	f, c := newFakeStores()
	f.write(1, spans, traces)

	analyze := func() {
		_, _, err := c.Updates(t.Context(), 0)
		require.NoError(t, err)

		_, err = c.Collect(tenant.NewContext(t.Context(), "a"), Request{Range: windows(0, 2)})
		require.NoError(t, err)
	}

	analyze()

	read := f.strata
	require.NotZero(t, read)

	f.now = f.now.Add(2 * time.Minute)

	analyze()
	require.Equal(t, read, f.strata)
}

func TestAttributesAreReadOnRequestAndPerTenant(t *testing.T) {
	f, c := newFakeStores()
	f.write(1, spans, traces)

	attributes := func(name string, req Request) []evidence.Attribute {
		req.Range = windows(0, 2)
		s, err := c.Collect(tenant.NewContext(t.Context(), name), req)
		require.NoError(t, err)
		require.Len(t, s.Traces, 1)
		return s.Traces[0].Spans[0].Attributes
	}

	require.Empty(t, attributes("a", Request{}))

	for _, name := range []string{"a", "b"} {
		require.Equal(t, []evidence.Attribute{{Key: "customer.id", Value: name}}, attributes(name, Request{AttributesSince: AllTraces}))
	}

	read := f.strata
	attributes("a", Request{AttributesSince: AllTraces})
	require.Equal(t, read, f.strata, "attributes are kept")
}

func TestLongRangeKeepsItsStrataAsItGrows(t *testing.T) {
	f, c := newFakeStores()
	for n := range 1001 {
		f.write(n, spans, traces)
	}

	collectFor(t, c, "a", Request{Range: windows(0, 990)})
	require.LessOrEqual(t, f.strata, maxStrata)

	f.strata = 0
	collectFor(t, c, "a", Request{Range: windows(0, 1000)})
	require.LessOrEqual(t, f.strata, 2)
}
