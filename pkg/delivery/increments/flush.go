package increments

import (
	"cmp"
	"slices"
)

const (
	// maxEntryBytes is the approximate size before compression at which an entry is split.
	maxEntryBytes = 2 << 20
	// Flush keeps the memory of up to maxReusedElements windows and observations. It releases it every
	// releaseInterval calls, so that it shrinks after a peak.
	maxReusedElements, releaseInterval = 1 << 18, 32
)

// Flush empties the accumulator and returns its contents as entries of about 2 MiB at most, numbered
// from lastSequence+1. The entries of a tenant are ordered by time. Increments that cancel out are
// omitted.
func (a *Accumulator) Flush(lastSequence uint64) (entries []Entry) {
	// Sorting invalidates all positions of windows, which are not needed again.
	slices.SortFunc(a.windows, a.compareWindows)

	for windows := a.windows; len(windows) > 0; {
		n := a.countFitting(windows)
		if data := a.encode(windows[:n]); len(data) > 0 {
			lastSequence++
			entries = append(entries, Entry{Sequence: lastSequence, Tenant: a.series[windows[0].series].tenant, Data: data})
		}

		windows = windows[n:]
	}

	a.reset()
	return entries
}

func (a *Accumulator) reset() {
	a.flushes++
	if len(a.windows)+len(a.observations) > maxReusedElements || a.flushes%releaseInterval == 0 {
		*a = Accumulator{flushes: a.flushes}
		return
	}

	clear(a.series)
	clear(a.byHash)
	clear(a.byKey)
	a.series = a.series[:0]
	a.windows = a.windows[:0]
	a.observations = a.observations[:0]
	a.exemplars = a.exemplars[:0]
}

// compareWindows orders windows by tenant, then by end.
func (a *Accumulator) compareWindows(x, y window) int {
	if first, second := a.series[x.series].tenant, a.series[y.series].tenant; first != second {
		return cmp.Compare(first, second)
	}
	return cmp.Compare(x.end, y.end)
}

// countFitting returns the number of leading windows that belong to one tenant and fit in an entry.
// It links those of each series.
func (a *Accumulator) countFitting(windows []window) (n int) {
	const incrementBytes, bucketBytes, maxBuckets, exemplarBytes = 40, 11, 1024, 48

	tenant, size := a.series[windows[0].series].tenant, 0
	for ; n < len(windows) && size < maxEntryBytes; n++ {
		w := &windows[n]
		s := &a.series[w.series]
		if s.tenant != tenant {
			break
		}

		size += incrementBytes + bucketBytes*int(min(w.observations, maxBuckets))
		if w.exemplar != none {
			size += exemplarBytes
		}
		if s.first == none {
			s.first = int32(n)
			size += len(s.labels)
		} else {
			windows[s.last].next = int32(n)
		}

		s.last = int32(n)
		w.next = none
	}
	return n
}

// encode returns the request for windows that countFitting has linked, and unlinks them.
func (a *Accumulator) encode(windows []window) []byte {
	e := &a.encoder
	for i := range windows {
		s := &a.series[windows[i].series]
		if s.first == none {
			continue
		}

		e.beginSeries(s.labels)

		for j := s.first; j != none; j = windows[j].next {
			a.encodeWindow(&windows[j])
		}
		e.endSeries()

		s.first = none
	}
	return e.finish()
}

func (a *Accumulator) encodeWindow(w *window) {
	e := &a.encoder
	switch {
	case w.observations > 0:
		e.buckets.Zero = 0
		e.buckets.Buckets = e.buckets.Buckets[:0]

		for i := w.lastObservation; i != none; i = a.observations[i].previous {
			if o := a.observations[i]; o.bucket == zeroBucket {
				e.buckets.Zero += o.weight
			} else {
				e.buckets.AddBucket(int(o.bucket), o.weight)
			}
		}

		hasBuckets := slices.ContainsFunc(e.buckets.Buckets, func(n float64) bool { return n != 0 })
		if hasBuckets || w.count != 0 || w.nanos != 0 {
			e.appendHistogram(w.end, w.count, w.nanos/1e9)
		}
	case w.count != 0 || w.nanos != 0:
		e.appendCounter(w.end, w.count+w.nanos/1e9)
	}

	if w.exemplar != none {
		e.appendExemplar(&a.exemplars[w.exemplar])
	}
}
