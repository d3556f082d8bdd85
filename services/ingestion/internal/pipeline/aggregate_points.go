package pipeline

import (
	"bytes"
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/services/ingestion/internal/pipeline/point"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// pointAggregator removes attributes from data points, then merges the points that have the same
// metric, attributes and time.
type pointAggregator struct {
	aggregation
	keySet
	keep  bool // keySet lists the attributes to keep instead of those to remove
	gauge point.Method
}

func (c *compiler) points(a aggregation, cfg *aggregateConfig, f *configErrors) operation {
	p := &pointAggregator{aggregation: a}
	if cfg.By != nil || cfg.Count != "" {
		f.add("by and count apply only to logs")
	}
	switch {
	case cfg.Keep != nil && cfg.Drop == nil:
		p.keep, p.keySet = true, newKeySet(cfg.Keep, f.at("keep"))
	case cfg.Drop != nil && cfg.Keep == nil:
		p.keySet = newKeySet(cfg.Drop, f.at("drop"))
	default:
		f.add("exactly one of keep and drop is required")
	}
	methods := []string{point.Last: "last", point.Min: "min", point.Max: "max", point.Mean: "mean", point.Sum: "sum"}
	method := slices.Index(methods, cfg.Gauge)
	if p.gauge = point.Method(method); cfg.Gauge == "" {
		p.gauge = point.Last
	} else if method < 0 {
		f.at("gauge").add("%q, want last, min, max, mean or sum", cfg.Gauge)
	}
	return p
}

// pointAccumulator merges the points with one grouping key.
type pointAccumulator struct {
	index     int    // index of the first point among the stage's kept items
	first     []byte // the first point, unmodified
	merger    point.Merger
	mergeable bool // the first point is valid for merging
	merged    bool // at least one other point was added
}

// fieldTemporality is the field number of aggregation_temporality.
const fieldTemporality protowire.Number = 2

// Temporalities.
const (
	delta      = 1
	cumulative = 2
)

// temporality returns the aggregation temporality of a metric, or 0 for a gauge.
func temporality(g *record.Group) (n uint64) {
	for c := record.NewCursor(g.Data); c.Next(); {
		if c.Num == fieldTemporality && c.Type == protowire.VarintType {
			n = c.Bits
		}
	}
	return n
}

func (p *pointAggregator) apply(r *run, e *entry) outcome {
	if selected, otherwise := p.selected(r, e); !selected {
		return otherwise
	}
	g := &r.batch.Levels[record.Metrics][e.Group]
	method, isDelta := p.gauge, false
	if g.Kind != record.Gauge {
		t := temporality(g)
		if method, isDelta = point.Sum, t == delta; t != delta && t != cumulative {
			return outcomeKept
		}
	}
	if !point.Mergeable(g.Kind) {
		return outcomeKept
	}
	if !r.charge(int64(len(e.Raw) / bytesPerStep)) {
		return outcomeOverLimit
	}
	raw, changed := p.strip(r, e)
	key := r.keyPrefix(e)
	start, time := point.Times(e.Raw)
	if isDelta {
		key = binary.LittleEndian.AppendUint64(key, start)
	}
	key = r.acc.appendPairs(binary.LittleEndian.AppendUint64(key, time))
	r.acc.key = key
	at, present := r.acc.byKey[string(key)]
	if !present {
		r.acc.byKey[string(key)] = int32(len(r.acc.points))
		r.acc.points = append(r.acc.points, pointAccumulator{index: r.keptIndex, first: e.Raw})
		e.Raw, e.edited = raw, e.edited || changed
		return outcomeKept
	}
	acc := &r.acc.points[at]
	if !acc.merged && !acc.mergeable {
		acc.mergeable = acc.merger.Reset(g.Kind, method, acc.first)
	}
	if !acc.mergeable || !acc.merger.Add(e.Raw) {
		return outcomeKept // keep its attributes, so that the series remain distinct
	}
	acc.merged = true
	return outcomeMerged
}

// strip returns the point without the removed attributes and records the retained ones.
func (p *pointAggregator) strip(r *run, e *entry) (raw []byte, changed bool) {
	num := r.batch.Shape(e.Item).Attributes
	r.acc.pairs = r.acc.pairs[:0]
	s := record.Splice{Message: e.Raw}
	for c := record.NewCursor(e.Raw); c.Next(); {
		if !c.Is(num) {
			continue
		}
		if name, _ := record.Pair(c.Value); p.contains(name) == p.keep {
			r.acc.pairs = append(r.acc.pairs, c.Value)
		} else {
			s.Remove(&c.Field)
		}
	}
	return s.Result()
}

// appendPairs appends the retained attributes to key in canonical order.
func (a *accumulators) appendPairs(key []byte) []byte {
	slices.SortFunc(a.pairs, bytes.Compare)
	for _, kv := range a.pairs {
		key = append(binary.AppendUvarint(key, uint64(len(kv))), kv...)
	}
	return key
}

func (p *pointAggregator) finalize(r *run, kept []entry) {
	for i := range r.acc.points {
		acc := &r.acc.points[i]
		if !acc.merged {
			continue
		}
		e := &kept[acc.index]
		num := r.batch.Shape(e.Item).Attributes
		out := make([]byte, 0, len(e.Raw)+16)
		for c := record.NewCursor(e.Raw); c.Next(); {
			if c.Is(num) {
				out = append(out, c.Raw()...)
			}
		}
		e.Raw, e.edited = acc.merger.Append(out), true
	}
}
