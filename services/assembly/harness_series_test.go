package assembly

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/spanview"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// fakeAnomaly records increments and progress. Tests that query them attach a real metric store.
type fakeAnomaly struct {
	anomalyv1.SeriesServiceClient

	mu        sync.Mutex                              // guards all fields
	series    map[string][]*anomalyv1.IncrementSeries // by tenant
	sequences map[[2]string]uint64                    // by tenant and source
	summaries []writtenBlock
	progress  *anomalyv1.ReportProgressRequest
	down      bool
	// loseResponses makes calls fail after they have been applied.
	loseResponses bool
	store         *metricstore.Store
}

func (a *fakeAnomaly) AddIncrements(ctx context.Context, in *anomalyv1.AddIncrementsRequest, _ ...grpc.CallOption) (*anomalyv1.AddIncrementsResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.down {
		return nil, errDown
	}
	if a.series == nil {
		a.series, a.sequences = map[string][]*anomalyv1.IncrementSeries{}, map[[2]string]uint64{}
	}

	name := tenant.FromContext(ctx)
	if key := [2]string{name, in.GetSource()}; in.GetSequence() > a.sequences[key] {
		a.sequences[key], a.series[name] = in.GetSequence(), append(a.series[name], incrementstest.Decode(in)...)

		for _, b := range in.GetSummaries() {
			block := summary.Block{Tenant: name, Partition: b.GetPartition(), Window: b.GetWindow(), Data: b.GetData()}
			a.summaries = append(a.summaries, writtenBlock{block, xxhash.Sum64String(in.GetSource())})
		}
	}
	if a.loseResponses {
		return nil, errDown
	}
	if a.store != nil {
		return &anomalyv1.AddIncrementsResponse{}, a.store.AddIncrements(ctx, in)
	}
	return &anomalyv1.AddIncrementsResponse{}, nil
}

func (a *fakeAnomaly) ReadIncrements(ctx context.Context, in *anomalyv1.ReadIncrementsRequest, _ ...grpc.CallOption) (*anomalyv1.ReadIncrementsResponse, error) {
	matchers, err := a.store.ParseSelectors(in.GetSelectors())
	if err != nil {
		return nil, err
	}

	series, err := a.store.ReadIncrements(ctx, metricstore.NewIncrementQuery(in, matchers))
	return &anomalyv1.ReadIncrementsResponse{Series: series}, err
}

// withMetricStore attaches a real metric store.
func (h *harness) withMetricStore(t *testing.T) *harness {
	store, err := metricstore.Open(metricstore.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Now: h.clock.read, Retention: 24 * time.Hour, MaxBytes: 1 << 30, MaxSeries: 10_000,
		View: spanview.New(spanview.Options{}),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })

	h.anomaly.store = store
	return h
}

func (a *fakeAnomaly) ReportProgress(_ context.Context, in *anomalyv1.ReportProgressRequest, _ ...grpc.CallOption) (*anomalyv1.ReportProgressResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.progress = in
	return &anomalyv1.ReportProgressResponse{}, nil
}

// values returns every nonzero count, sum and bucket of every window, in units of 1e-9.
func (a *fakeAnomaly) values() map[string]float64 {
	all := make(map[string]float64)
	for name, series := range a.series {
		for _, s := range series {
			for _, inc := range s.GetIncrements() {
				key, d := fmt.Sprint(name, " ", s.GetName(), labels.FromMap(s.GetLabels()), " @", inc.GetTime()), inc.GetDistribution()
				if d == nil {
					all[key] += math.Round(inc.GetCount() * 1e9)
					continue
				}

				all[key+" count"] += inc.GetCount() * 1e9
				all[key+" sum"] += math.Round(d.GetSum() * 1e9)
				all[key+" zero"] += d.GetZeroCount() * 1e9
				for i, bucket := range d.GetBucketIndexes() {
					all[fmt.Sprint(key, " bucket ", bucket)] += d.GetBucketCounts()[i] * 1e9
				}
			}
		}
	}
	a.addSummaryValues(all)
	maps.DeleteFunc(all, func(_ string, v float64) bool { return v == 0 })
	return all
}

type writtenBlock struct {
	summary.Block
	writer uint64
}

// addSummaryValues adds the rows of each window. It omits Message.Text, which depends on the order of arrival.
func (a *fakeAnomaly) addSummaryValues(all map[string]float64) {
	for name, samples := range a.samples() {
		for _, s := range samples {
			k := *s.Key
			k.Text = ""

			key := fmt.Sprintf("%s summary%+v @%d", name, k, s.Window)
			all[key+" count"] += s.Count * 1e9
			all[key+" sum"] += math.Round(s.Seconds*1e6) * 1e3
		}
	}
}

// samples returns the rows of each window by tenant.
func (a *fakeAnomaly) samples() map[string][]*summary.Sample {
	type tenantWindow struct {
		tenant string
		window int64
	}

	all := map[string][]*summary.Sample{}
	done := map[tenantWindow]bool{}

	for _, first := range a.summaries {
		w := tenantWindow{first.Tenant, first.Window}
		if w.window == 0 || done[w] {
			continue
		}

		done[w] = true

		var decoder summary.Decoder

		for _, b := range a.summaries {
			if b.Tenant == w.tenant && b.Partition == first.Partition && (b.Window == 0 || b.Window == w.window) {
				decoder.Add(b.writer, b.Block)
			}
		}

		all[w.tenant] = append(all[w.tenant], decoder.Take()...)
	}

	return all
}

// publish counts the pushed spans and sends their increments.
func (h *harness) publish() {
	require.NoError(h.t, h.spanMetrics.Commit())
	require.NoError(h.t, h.spanMetrics.Publish(context.Background()))
}

// totals sums a metric of the harness's tenant by labels. Each line has the label values, the count
// and, for a histogram, the total duration.
func (h *harness) totals(metric string, by ...string) (lines []string) {
	h.publish()

	counts, sums := map[string]float64{}, map[string]time.Duration{}
	for _, s := range h.anomaly.series[tenant.FromContext(tenant.NewContext(context.Background(), h.tenant))] {
		if s.GetName() != metric {
			continue
		}

		key := ""
		for _, label := range by {
			key += s.GetLabels()[label] + " "
		}

		for _, inc := range s.GetIncrements() {
			counts[key] += inc.GetCount()
			sums[key] += time.Duration(math.Round(inc.GetDistribution().GetSum() * 1e9))
		}
	}

	for key, n := range counts {
		line := fmt.Sprintf("%s %.5g", key, n)
		if !strings.HasSuffix(metric, "_total") {
			line += " " + sums[key].Round(time.Millisecond).String()
		}
		if n != 0 || sums[key] != 0 {
			lines = append(lines, strings.Join(strings.Fields(line), " "))
		}
	}
	slices.Sort(lines)
	return lines
}

func (h *harness) edgeTotals(metric string) []string {
	return h.totals(metric, spanseries.Client, spanseries.Server, spanseries.Connection, spanseries.Failed)
}
