package history

import (
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/spanseries"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// stats sums the series of a set of requests. The zero value is empty.
type stats struct {
	requests, errors float64
	latency          spanseries.Histogram
	inFlight, busy   []*increment
	last             int64 // time of the last request
}

// add adds a histogram of requests or a load counter. Long-running requests do not affect latency.
func (st *stats) add(s *series) {
	switch s.GetName() {
	case spanseries.InFlight:
		st.inFlight = append(st.inFlight, s.GetIncrements()...)
		return
	case spanseries.Busy:
		st.busy = append(st.busy, s.GetIncrements()...)
		return
	}
	l := s.GetLabels()
	for _, inc := range s.GetIncrements() {
		st.requests += inc.GetCount()
		if isFailed(s) {
			st.errors += inc.GetCount()
		}
	}
	if l[spanseries.LongRunning] == "" {
		addDurations(&st.latency, s)
	}
	st.last = max(st.last, lastTime(s))
}

func isFailed(s *series) bool {
	l := s.GetLabels()
	return l[spanseries.Failed] != "" || l[spanseries.StatusCode] == "STATUS_CODE_ERROR"
}

func addDurations(to *spanseries.Histogram, s *series) {
	for _, inc := range s.GetIncrements() {
		to.Add(inc)
	}
}

// red returns the statistics for a range of the given length.
func (st *stats) red(length int64) *assemblyv1.Red {
	red := &assemblyv1.Red{
		Requests: round(st.requests), Errors: round(st.errors), Rate: st.requests / seconds(length),
		P50: quantile(&st.latency, 0.5), P90: quantile(&st.latency, 0.9), P99: quantile(&st.latency, 0.99),
	}
	if st.requests > 0 {
		red.ErrorRatio = st.errors / st.requests
	}
	resolution := peakResolution(length)
	var inFlight, peak, busy float64
	for _, sum := range sumByInterval(st.inFlight, resolution) {
		inFlight, peak = inFlight+sum, max(peak, sum)
	}
	for _, sum := range sumByInterval(st.busy, resolution) {
		busy += min(sum, seconds(resolution))
	}
	red.MeanConcurrency = inFlight / seconds(length)
	red.PeakConcurrency = max(peak/seconds(resolution), red.GetMeanConcurrency())
	red.Utilisation = min(busy/seconds(length), 1)
	return red
}

// sumByInterval returns the sum of each non-empty interval, in order of first occurrence.
func sumByInterval(all []*increment, resolution int64) (sums []float64) {
	indexes := make(map[int64]int)
	for _, inc := range all {
		end := roundUp(inc.GetTime(), resolution)
		if _, ok := indexes[end]; !ok {
			indexes[end], sums = len(sums), append(sums, 0)
		}
		sums[indexes[end]] += inc.GetCount()
	}
	return sums
}

// durationStats returns nil if h is empty.
func durationStats(h *spanseries.Histogram) *assemblyv1.DurationStats {
	if round(h.Count) == 0 {
		return nil
	}
	return &assemblyv1.DurationStats{
		Count: round(h.Count), Mean: duration(h.Sum / h.Count),
		P50: quantile(h, 0.5), P90: quantile(h, 0.9), P99: quantile(h, 0.99),
	}
}

func quantile(h *spanseries.Histogram, q float64) *durationpb.Duration {
	if v, ok := h.Quantile(q); ok {
		return duration(v)
	}
	return nil
}

func duration(seconds float64) *durationpb.Duration {
	return durationpb.New(time.Duration(round(seconds * 1e9)))
}

func seconds(ms int64) float64 { return float64(ms) / 1000 }

// round returns the nearest integer, limited to values that also fit an int64.
func round(v float64) uint64 { return uint64(math.Round(min(max(v, 0), 1<<62))) }
