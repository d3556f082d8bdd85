package increments

import (
	"math"
	"strings"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/storage/codec"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Series is a handle of a counter or histogram. Callers keep it to avoid hashing labels for every
// item. Handles with equal arguments refer to the same series. A handle must be used with only one
// Accumulator.
type Series struct {
	tenant, name string
	labels       []string
	key          string
	// These cache lookups until the next Flush.
	pending *pendingSeries
	last    *window
}

// NewSeries returns a handle. labels alternates names and values; empty values are omitted.
func NewSeries(tenant, name string, labels ...string) *Series {
	key := codec.AppendBytes(codec.AppendBytes(make([]byte, 0, 256), tenant), name)
	for _, l := range labels {
		key = codec.AppendBytes(key, l)
	}
	return &Series{tenant: tenant, name: name, labels: labels, key: string(key)}
}

// Key returns a string that identifies the series, including its tenant.
func (s *Series) Key() string { return s.key }

func (s *Series) proto() *anomalyv1.IncrementSeries {
	out := &anomalyv1.IncrementSeries{Name: s.name, Labels: make(map[string]string, len(s.labels)/2)}
	for i := 0; i+1 < len(s.labels); i += 2 {
		if value := s.labels[i+1]; value != "" {
			out.Labels[s.labels[i]] = strings.ToValidUTF8(value, "\uFFFD")
		}
	}
	return out
}

// pendingSeries holds the windows of a series that changed since the last Flush.
type pendingSeries struct {
	series  *Series
	windows map[int64]*window
}

type window struct {
	series       *Series
	end          int64
	count, nanos float64
	histogram    bool
	buckets      exphist.Histogram[float64]
	exemplar     *anomalyv1.Exemplar
}

// Accumulator sums increments. Windows are identified by their end; see eventtime.WindowEnd. Its
// memory grows until Flush. The zero value is ready to use. It is not safe for concurrent use.
type Accumulator struct {
	series  map[string]*pendingSeries
	handles []*Series
	windows []*window
}

// weighted rounds a weighted duration to whole nanoseconds. Sums of integers are exact, so they do
// not depend on the order of addition.
func weighted(nanos uint64, weight float64) float64 {
	if weight == 1 {
		return float64(nanos)
	}
	return math.RoundToEven(float64(nanos) * weight)
}

// Add increases a counter. A negative value retracts an earlier increase.
func (a *Accumulator) Add(s *Series, windowEnd int64, value float64) {
	a.window(s, windowEnd).count += value
}

// AddDuration increases a counter of seconds. A negative weight retracts an earlier increase.
func (a *Accumulator) AddDuration(s *Series, windowEnd int64, nanos uint64, weight float64) {
	a.window(s, windowEnd).nanos += weighted(nanos, weight)
}

// Observe adds a duration to a histogram. A negative weight retracts an earlier observation.
func (a *Accumulator) Observe(s *Series, windowEnd int64, nanos uint64, weight float64) {
	w := a.window(s, windowEnd)
	w.histogram = true
	w.count += weight
	w.nanos += weighted(nanos, weight)
	w.buckets.Add(nanos, weight)
}

// OfferExemplar keeps the exemplar with the highest value in each window. It calls build only if
// value is the highest so far.
func (a *Accumulator) OfferExemplar(s *Series, windowEnd int64, value float64, build func() *anomalyv1.Exemplar) {
	if w := a.window(s, windowEnd); w.exemplar == nil || value > w.exemplar.GetValue() {
		w.exemplar = build()
	}
}

func (a *Accumulator) window(s *Series, end int64) *window {
	if s.last == nil || s.last.end != end {
		a.seek(s, end)
	}
	return s.last
}

// seek sets s.last to the given window, creating it if necessary.
func (a *Accumulator) seek(s *Series, end int64) {
	if s.pending == nil {
		if a.series == nil {
			a.series = make(map[string]*pendingSeries)
		}
		if s.pending = a.series[s.key]; s.pending == nil {
			s.pending = &pendingSeries{series: s, windows: make(map[int64]*window)}
			a.series[s.key] = s.pending
		}
		a.handles = append(a.handles, s)
	}
	if s.last = s.pending.windows[end]; s.last == nil {
		s.last = &window{series: s.pending.series, end: end, buckets: exphist.Histogram[float64]{Scale: spanseries.Schema}}
		s.pending.windows[end] = s.last
		a.windows = append(a.windows, s.last)
	}
}
