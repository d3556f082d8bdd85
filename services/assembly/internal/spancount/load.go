package spancount

import (
	"encoding/binary"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/codec"
)

const (
	step = uint64(eventtime.Step)
	// Busy time is estimated from the number of requests in flight at evenly spaced instants.
	samplesPerWindow = 64
	sampleInterval   = step / samplesPerWindow
	// maxLoadDuration is the final part of a request that counts as load. It bounds the work per span.
	maxLoadDuration = uint64(eventtime.MaxLateness)
)

// loadSeries holds the InFlight and Busy series with one set of labels.
type loadSeries struct {
	inFlight, busy *increments.Series
	key            uint64
	last           *loadWindow // most recently used; it may have been reused for another series
}

// loadWindow holds the changes to one window in this round.
type loadWindow struct {
	series *loadSeries
	end    int64
	// deltas holds the differences between the numbers of requests at consecutive samples.
	deltas [samplesPerWindow + 1]int32
}

func (c *Counter) loadSeries(tenant string, labels ...string) *loadSeries {
	key := hash(tenantKey(c.salt, tenant), labels...)
	s := c.loads.get(key)
	if s == nil {
		s = &loadSeries{
			inFlight: increments.NewSeries(tenant, spanseries.InFlight, labels...),
			busy:     increments.NewSeries(tenant, spanseries.Busy, labels...), key: key,
		}
		c.loads.put(key, s)
	}
	return s
}

// countLoad spreads the duration of s over the windows during which it ran.
func (c *Counter) countLoad(s *span, sign float64, series ...*loadSeries) {
	start := s.end - min(s.duration(), maxLoadDuration)
	for to := s.end; to > start; {
		number := (to - 1) / step
		from, end := max(start, number*step), int64(number+1)*eventtime.Step.Milliseconds()
		// The phase differs between windows, so periodic traffic does not bias the estimate.
		origin := number*step - number*0x9e3779b97f4a7c15>>32*sampleInterval>>32
		first, last := (from-origin)/sampleInterval, (to-origin)/sampleInterval

		for _, l := range series {
			c.sums.AddDuration(l.inFlight, end, to-from, sign*s.weight)
			if first != last {
				w := c.loadWindow(l, end)
				w.deltas[first] += int32(sign)
				w.deltas[last] -= int32(sign)
			}
		}

		to = from
	}
}

func (c *Counter) loadWindow(s *loadSeries, end int64) *loadWindow {
	if w := s.last; w != nil && w.series == s && w.end == end {
		return w
	}

	key := combine(s.key, uint64(end))
	w := c.loadWindows[key]
	if w == nil {
		if n := len(c.spareLoadWindows); n > 0 {
			w = c.spareLoadWindows[n-1]
			c.spareLoadWindows = c.spareLoadWindows[:n-1]
		} else {
			w = new(loadWindow)
		}

		*w = loadWindow{series: s, end: end}
		c.loadWindows[key] = w
	}

	s.last = w
	return w
}

// countBusy applies this round's changes to the samples in the journal. Busy time changes where a
// sample becomes zero or nonzero.
func (c *Counter) countBusy() {
	var samples []byte
	for key, w := range c.loadWindows {
		saved := codec.Reader{Buf: c.journal.Get(key)} // yields zeros if there is none
		var change, busy int64
		samples = samples[:0]
		for _, delta := range w.deltas[:samplesPerWindow] {
			change += int64(delta)
			before := int64(saved.Uvarint())
			after := max(0, before+change)
			busy += min(after, 1) - min(before, 1)
			samples = binary.AppendUvarint(samples, uint64(after))
		}
		c.journal.Put(key, samples)
		c.sums.AddDuration(w.series.busy, w.end, sampleInterval, float64(busy))
		w.series = nil
		c.spareLoadWindows = append(c.spareLoadWindows, w)
	}
	clear(c.loadWindows)
}
