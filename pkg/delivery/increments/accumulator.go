package increments

import (
	"math"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/storage/codec/labelcodec"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Series is a handle of a counter or histogram. Callers keep it to avoid hashing labels for every
// item. Handles with equal arguments refer to the same series. A handle must be used with only one
// Accumulator.
type Series struct {
	tenant string
	key    string // the encoded labels, followed by the tenant
	// These cache lookups until the next Flush.
	first *Series // the first handle of the series that was used
	last  *window
}

// NewSeries returns a handle. pairs alternates label names and values; empty values are omitted.
func NewSeries(tenant, name string, pairs ...string) *Series {
	ls := append(make([]labels.Label, 0, 16), labels.Label{Name: model.MetricNameLabel, Value: name})
	for i := 0; i+1 < len(pairs); i += 2 {
		if value := pairs[i+1]; value != "" {
			ls = append(ls, labels.Label{Name: pairs[i], Value: strings.ToValidUTF8(value, "\uFFFD")})
		}
	}

	key := labelcodec.Append(make([]byte, 0, 256), labels.New(ls...))
	return &Series{tenant: tenant, key: string(key) + tenant}
}

// windowKey identifies a window by the first handle of its series and its end.
type windowKey struct {
	series *Series
	end    int64
}

type window struct {
	windowKey
	count, nanos float64
	histogram    bool
	buckets      exphist.Histogram[float64]
	exemplar     *anomalyv1.SpanExemplar
}

// Accumulator sums increments. Windows are identified by their end; see eventtime.WindowEnd. Its
// memory grows until Flush. The zero value is ready to use. It is not safe for concurrent use.
type Accumulator struct {
	series  map[string]*Series // the first handle of each
	byKey   map[windowKey]*window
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
func (a *Accumulator) OfferExemplar(s *Series, windowEnd int64, value float64, build func() *anomalyv1.SpanExemplar) {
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
	if a.series == nil {
		a.series, a.byKey = make(map[string]*Series), make(map[windowKey]*window)
	}

	if s.first == nil {
		s.first = a.series[s.key]
		if s.first == nil {
			s.first = s
		}

		a.series[s.key] = s.first
		a.handles = append(a.handles, s)
	}

	key := windowKey{s.first, end}
	if s.last = a.byKey[key]; s.last == nil {
		s.last = &window{windowKey: key, buckets: exphist.Histogram[float64]{Scale: spanseries.Schema}}
		a.byKey[key] = s.last
		a.windows = append(a.windows, s.last)
	}
}
