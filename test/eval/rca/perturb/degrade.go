package perturb

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	removedShare   = 0.3
	exportInterval = time.Minute
	sampledShare   = 0.1
)

// seeded returns a generator that depends only on key.
func seeded(key ...any) *rand.Rand {
	sum := sha256.Sum256(fmt.Appendln(nil, key...))
	return rand.New(rand.NewPCG(binary.BigEndian.Uint64(sum[:8]), binary.BigEndian.Uint64(sum[8:])))
}

func removeSeries(s *evidence.Snapshot) *evidence.Snapshot {
	return mapSeries(s, func(series evidence.Series) evidence.Series {
		random := seeded(series.Entity, series.Source, series.Signal, series.Instance, series.Operation, series.Peer, series.Name, series.Attributes)
		if random.Float64() < removedShare {
			return evidence.Series{}
		}
		return series
	})
}

// downsampleMetrics keeps the first point of each exportInterval. The point of a rate or a
// distribution then also covers the preceding points that were removed.
func downsampleMetrics(s *evidence.Snapshot) *evidence.Snapshot {
	return mapSeries(s, func(in evidence.Series) evidence.Series {
		if in.Source != evidence.Metrics {
			return in
		}

		out := withoutPoints(in)
		from := 0
		for i, t := range in.Times {
			if i > 0 && t.UTC().Truncate(exportInterval).Equal(in.Times[i-1].UTC().Truncate(exportInterval)) {
				continue
			}
			if !in.Rate && len(in.Counts) == 0 {
				from = i
			}
			appendMerged(&out, &in, from, i+1)
			from = i + 1
		}
		return out
	})
}

func withoutPoints(s evidence.Series) evidence.Series {
	s.Times, s.Values, s.Counts, s.P50, s.P90 = nil, nil, nil, nil, nil
	return s
}

// appendMerged appends one point that covers the points [from, to) of in. The mean of quantiles
// approximates the quantile of the merged distribution.
func appendMerged(out, in *evidence.Series, from, to int) {
	var weights []float64
	if len(in.Counts) > 0 {
		count := floats.Sum(in.Counts[from:to])
		out.Counts = append(out.Counts, count)
		if count > 0 {
			weights = in.Counts[from:to]
		}
	}

	appendMean := func(merged, column []float64) []float64 {
		if len(column) == 0 {
			return nil
		}
		return append(merged, stat.Mean(column[from:to], weights))
	}
	out.Times = append(out.Times, in.Times[to-1])
	out.Values = appendMean(out.Values, in.Values)
	out.P50 = appendMean(out.P50, in.P50)
	out.P90 = appendMean(out.P90, in.P90)
}

// sampleTraces simulates a head sampler that does not report its probability.
func sampleTraces(s *evidence.Snapshot) *evidence.Snapshot {
	out := mapSeries(s, sampleSeries)
	out.Entries = mapSlice(s.Entries, sampleEntry)
	out.Traces = slices.DeleteFunc(slices.Clone(s.Traces), func(t evidence.Trace) bool { return seeded(t.ID).Float64() >= sampledShare })
	return out
}

// sampleSeries thins the spans behind each point. Mean durations stay the same, which understates
// their noise.
func sampleSeries(in evidence.Series) evidence.Series {
	if in.Source != evidence.Spans {
		return in
	}

	out := withoutPoints(in)
	for i, t := range in.Times {
		spans := in.Values[i] * eventtime.Step.Seconds()
		if len(in.Counts) > 0 {
			spans = in.Counts[i]
		}
		// The signals of one subject share a seed, so they keep the same spans.
		keptOf := func(n float64) float64 { return binomial(seeded(in.Entity, in.Instance, in.Operation, in.Peer, t), n) }
		kept := keptOf(spans)
		if kept == 0 {
			continue
		}
		appendMerged(&out, &in, i, i+1)
		last := len(out.Times) - 1
		if len(out.Counts) > 0 {
			out.Counts[last] = kept
		}

		switch in.Signal {
		case evidence.Requests, evidence.Items:
			out.Values[last] *= kept / spans
		case evidence.Errors, evidence.OwnErrors:
			out.Values[last] = keptOf(in.Values[i]*spans) / kept
		}
	}
	return out
}

// sampleEntry thins the requests of each window. Like sampleSeries, it keeps the mean durations.
func sampleEntry(in evidence.Entry) evidence.Entry {
	keptOf := func(window int, n float64) float64 {
		return binomial(seeded(in.Entity, in.Operation, in.Times[window]), n)
	}
	thin := func(column []float64) []float64 {
		out := make([]float64, len(column))
		for i, n := range column {
			out[i] = keptOf(i, n)
		}
		return out
	}
	scale := func(column []float64) []float64 {
		out := make([]float64, len(column))
		for i, v := range column {
			out[i] = v * keptOf(i, in.Requests[i]) / max(in.Requests[i], 1)
		}
		return out
	}

	out := in
	out.Requests = thin(in.Requests)
	out.Timed = scale(in.Timed)
	out.Durations = nil
	out.Charges = slices.Clone(in.Charges)

	for i := range out.Charges {
		c := &out.Charges[i]
		for _, column := range []*[]float64{&c.Seconds, &c.Calls, &c.FailedSeconds, &c.FailedCalls} {
			*column = scale(*column)
		}

		for _, column := range []*[]float64{&c.Failed, &c.Degraded, &c.Rejected, &c.Unfinished} {
			*column = thin(*column)
		}
	}
	return out
}

// binomial returns how many of n spans are sampled.
func binomial(random *rand.Rand, n float64) (kept float64) {
	for range int(math.Round(n)) {
		if random.Float64() < sampledShare {
			kept++
		}
	}
	return kept
}
