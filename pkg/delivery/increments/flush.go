package increments

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// maxEntryBytes is the approximate size at which an entry is split.
const maxEntryBytes = 1 << 20

// Flush empties the accumulator and returns its contents as entries of about 1 MiB at most, numbered
// from lastSequence+1. The entries of a tenant are ordered by time. Increments that cancel out are
// omitted.
func (a *Accumulator) Flush(lastSequence uint64) ([]Entry, error) {
	windows := a.windows
	for _, s := range a.handles {
		s.first, s.last = nil, nil
	}

	*a = Accumulator{}

	slices.SortFunc(windows, compareWindows)
	var entries []Entry
	for len(windows) > 0 {
		request, n := nextRequest(windows)
		data, err := proto.Marshal(request)
		if err != nil {
			return nil, fmt.Errorf("encode increments: %w", err)
		}

		if len(data) > 0 {
			lastSequence++
			entries = append(entries, Entry{Sequence: lastSequence, Tenant: windows[0].series.tenant, Data: data})
		}

		windows = windows[n:]
	}

	return entries, nil
}

// compareWindows orders windows by tenant, then by end.
func compareWindows(x, y *window) int {
	if c := cmp.Compare(x.series.tenant, y.series.tenant); c != 0 {
		return c
	}
	return cmp.Compare(x.end, y.end)
}

// nextRequest converts the first n windows, which belong to one tenant.
func nextRequest(windows []*window) (request *anomalyv1.AddIncrementsRequest, n int) {
	const incrementBytes, bucketBytes, exemplarBytes = 48, 10, 48
	request = new(anomalyv1.AddIncrementsRequest)
	series := make(map[*Series]*anomalyv1.SeriesUpdate)
	for size := 0; n < len(windows) && size < maxEntryBytes && windows[n].series.tenant == windows[0].series.tenant; n++ {
		w := windows[n]
		increment := w.increment()
		if increment == nil && w.exemplar == nil {
			continue
		}

		out := series[w.series]
		if out == nil {
			out = &anomalyv1.SeriesUpdate{Labels: []byte(strings.TrimSuffix(w.series.key, w.series.tenant))}
			series[w.series], request.Series = out, append(request.Series, out)
			size += len(w.series.key)
		}
		if increment != nil {
			out.Increments = append(out.Increments, increment)
			size += incrementBytes + bucketBytes*len(increment.GetDistribution().GetBucketCounts())
		}
		if w.exemplar != nil {
			out.Exemplars = append(out.Exemplars, w.exemplar)
			size += exemplarBytes
		}
	}
	return request, n
}

// increment returns nil if the window has no net change.
func (w *window) increment() *anomalyv1.Increment {
	if w.isZero() {
		return nil
	}

	if !w.histogram {
		return &anomalyv1.Increment{Time: w.end, Count: w.count + w.nanos/1e9}
	}

	d := &anomalyv1.Distribution{Sum: w.nanos / 1e9, ZeroCount: w.buckets.Zero}
	for i, n := range w.buckets.Buckets {
		if n != 0 {
			// Prometheus numbers a bucket by its upper bound, and exphist by its lower bound.
			d.BucketIndexes = append(d.BucketIndexes, int32(w.buckets.First+i+1))
			d.BucketCounts = append(d.BucketCounts, n)
		}
	}

	return &anomalyv1.Increment{Time: w.end, Count: w.count, Distribution: d}
}

// isZero reports whether the count, the sum and all positive buckets are zero.
func (w *window) isZero() bool {
	for _, n := range w.buckets.Buckets {
		if n != 0 {
			return false
		}
	}
	return w.count == 0 && w.nanos == 0
}
