package pipeline

import (
	"cmp"
	"slices"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/xpdata/xhash"

	"github.com/triflow/triflow/pkg/ottlexpr"
)

// pointMerger removes attributes from data points, then merges the points that have the same metric,
// attributes and time.
type pointMerger struct {
	keys  keySet
	keep  bool   // keys lists the attributes to keep instead of those to remove
	gauge string // method for gauges
}

func newPointMerger(cfg *aggregateConfig, f *configErrors) *pointMerger {
	p := &pointMerger{keep: cfg.Keep != nil, gauge: cmp.Or(cfg.Gauge, "last")}
	if cfg.By != nil || cfg.Count != "" {
		f.add("by and count apply only to logs")
	}

	switch {
	case p.keep == (cfg.Drop != nil):
		f.add("exactly one of keep and drop is required")
	case p.keep:
		p.keys = newKeySet(cfg.Keep, f.at("keep"))
	default:
		p.keys = newKeySet(cfg.Drop, f.at("drop"))
	}
	if !slices.Contains([]string{"last", "min", "max", "mean", "sum"}, p.gauge) {
		f.at("gauge").add("%q, want last, min, max, mean or sum", cfg.Gauge)
	}
	return p
}

// dataPoint is a data point of any type except a summary.
type dataPoint interface {
	Attributes() pcommon.Map
	StartTimestamp() pcommon.Timestamp
	SetStartTimestamp(pcommon.Timestamp)
	Timestamp() pcommon.Timestamp
	Flags() pmetric.DataPointFlags
	Exemplars() pmetric.ExemplarSlice
}

func (p *pointMerger) apply(r *run, e *entry) outcome {
	point, mergeable := e.Data.(dataPoint)
	if !mergeable {
		return outcomeKept
	}

	key := groupKey{parent: r.parentID(e), time: point.Timestamp()}
	method := "sum"
	switch t := temporality(e.Metric); {
	case e.Metric.Type() == pmetric.MetricTypeGauge:
		method = p.gauge
	case t == pmetric.AggregationTemporalityDelta:
		key.start = point.StartTimestamp()
	case t != pmetric.AggregationTemporalityCumulative:
		return outcomeKept
	}

	remaining := pcommon.NewMap()
	point.Attributes().CopyTo(remaining)
	remaining.RemoveIf(func(name string, _ pcommon.Value) bool { return p.keys.contains(name) != p.keep })
	hash := xhash.MapHash(remaining)
	key.content = string(hash[:])
	g := r.groups[key]
	switch {
	case g == nil:
		r.groups[key] = &group{item: e.item, count: 1}
		remaining.MoveTo(point.Attributes())
		return outcomeKept
	case !r.meter.Charge(g.SizeBytes / ottlexpr.BytesPerStep):
		return outcomeOverLimit
	case !g.addPoint(point, method):
		return outcomeKept // with all attributes, so that the series remain distinct
	}
	return outcomeMerged
}

// addPoint merges src into the group's point. If it returns false, nothing has changed.
func (g *group) addPoint(src dataPoint, method string) bool {
	dst := g.Data.(dataPoint)
	start := min(dst.StartTimestamp(), src.StartTimestamp()) // 0 means unknown and takes precedence
	ok := true
	switch dst := dst.(type) {
	case pmetric.NumberDataPoint:
		src := src.(pmetric.NumberDataPoint)
		ok = mergeValue(dst, src, func() bool { return g.addNumber(dst, src, method) })
	case pmetric.HistogramDataPoint:
		src := src.(pmetric.HistogramDataPoint)
		ok = mergeValue(dst, src, func() bool { return addHistogram(dst, src) })
	case pmetric.ExponentialHistogramDataPoint:
		src := src.(pmetric.ExponentialHistogramDataPoint)
		ok = mergeValue(dst, src, func() bool { return addExponential(dst, src) })
	}
	if ok {
		dst.SetStartTimestamp(start)
		src.Exemplars().MoveAndAppendTo(dst.Exemplars())
	}
	return ok
}

// mergeValue calls add if both points have a value, and otherwise keeps the value that exists.
func mergeValue[P interface {
	dataPoint
	MoveTo(P)
}](dst, src P, add func() bool) bool {
	switch {
	case !hasValue(src):
	case hasValue(dst):
		return add()
	default:
		attributes := pcommon.NewMap()
		dst.Attributes().MoveTo(attributes)
		dst.Exemplars().MoveAndAppendTo(src.Exemplars())
		src.MoveTo(dst)
		attributes.MoveTo(dst.Attributes())
	}
	return true
}

func hasValue(p dataPoint) bool {
	number, isNumber := p.(pmetric.NumberDataPoint)
	return !p.Flags().NoRecordedValue() && (!isNumber || number.ValueType() != pmetric.NumberDataPointValueTypeEmpty)
}

// addNumber combines two values. Integers stay exact unless they overflow or are averaged.
func (g *group) addNumber(dst, src pmetric.NumberDataPoint, method string) bool {
	// The accessor of the other value type returns 0.
	a := dst.DoubleValue() + float64(dst.IntValue())
	b := src.DoubleValue() + float64(src.IntValue())
	order := cmp.Compare(b, a)
	if order == 0 { // large integers can be equal as floats
		order = cmp.Compare(src.IntValue(), dst.IntValue())
	}

	srcIsInt := src.ValueType() == pmetric.NumberDataPointValueTypeInt
	bothInts := srcIsInt && dst.ValueType() == src.ValueType()
	sum := dst.IntValue() + src.IntValue()
	overflows := (sum > dst.IntValue()) != (src.IntValue() > 0)

	g.count++
	switch {
	case method == "mean":
		dst.SetDoubleValue((a*float64(g.count-1) + b) / float64(g.count))
	case method == "sum" && bothInts && !overflows:
		dst.SetIntValue(sum)
	case method == "sum":
		dst.SetDoubleValue(a + b)
	case method == "min" && order >= 0, method == "max" && order <= 0:
	case srcIsInt:
		dst.SetIntValue(src.IntValue())
	default:
		dst.SetDoubleValue(b)
	}
	return true
}
