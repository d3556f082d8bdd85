package pipeline

import (
	"encoding/binary"
	"strconv"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/expr"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// logAggregator deduplicates log records within a resource, scope and time window. It groups them
// by an expression, or by severity, event name, body and attributes.
type logAggregator struct {
	aggregation
	by    *expr.Program // nil groups by content
	count string        // key of the count attribute
}

// Attribute keys, matching the OpenTelemetry Collector's logdedup processor.
const (
	countKey = "log_count"
	firstKey = "first_observed_timestamp"
	lastKey  = "last_observed_timestamp"
)

// Fields of a LogRecord.
const (
	logTime       protowire.Number = 1
	logSeverity   protowire.Number = 2
	logText       protowire.Number = 3
	logBody       protowire.Number = 5
	logAttributes protowire.Number = 6
	logObserved   protowire.Number = 11
	logEvent      protowire.Number = 12
)

func (c *compiler) records(a aggregation, cfg *aggregateConfig, f *configErrors) operation {
	r := &logAggregator{aggregation: a, count: countKey}
	if cfg.Keep != nil || cfg.Drop != nil || cfg.Gauge != "" {
		f.add("keep, drop and gauge apply only to metrics")
	}
	if cfg.By != nil {
		var err error
		if r.by, err = c.env.Value(otlp.SignalLogs, expr.Items, *cfg.By, nil); err != nil {
			f.at("by").add("%w", err)
		}
	}
	if cfg.Count != "" {
		r.count = cfg.Count
	}
	if len(r.count) > maxKey || !utf8.ValidString(r.count) || r.count == firstKey || r.count == lastKey {
		f.at("count").add("%q, want 1 to %d bytes of UTF-8 that are not %s or %s", r.count, maxKey, firstKey, lastKey)
	}
	return r
}

// logAccumulator counts the records with one grouping key.
type logAccumulator struct {
	index       int // index of the first record among the stage's kept items
	count       int64
	first, last uint64 // Unix nanoseconds
	merged      bool
}

func (a *logAggregator) apply(r *run, e *entry) outcome {
	if selected, otherwise := a.selected(r, e); !selected {
		return otherwise
	}
	if !r.charge(int64(len(e.Raw) / bytesPerStep)) {
		return outcomeOverLimit
	}
	at, count := a.read(e.Raw)
	key := r.keyPrefix(e)
	if a.window > 0 {
		key = binary.LittleEndian.AppendUint64(key, at/uint64(a.window))
	}
	key, outcome := a.appendKey(r, e, key)
	r.acc.key = key
	if outcome != outcomeMerged {
		return outcome
	}
	i, present := r.acc.byKey[string(key)]
	if !present {
		r.acc.byKey[string(key)] = int32(len(r.acc.records))
		r.acc.records = append(r.acc.records, logAccumulator{index: r.keptIndex, count: count, first: at, last: at})
		return outcomeKept
	}
	acc := &r.acc.records[i]
	acc.count, acc.first, acc.last, acc.merged = acc.count+count, min(acc.first, at), max(acc.last, at), true
	return outcomeMerged
}

// appendKey appends the record's grouping key. It returns outcomeMerged if the record can be
// aggregated.
func (a *logAggregator) appendKey(r *run, e *entry, key []byte) ([]byte, outcome) {
	if a.by == nil {
		for c := record.NewCursor(e.Raw); c.Next(); {
			switch c.Num {
			case logSeverity, logText, logBody, logAttributes, logEvent:
				key = append(key, c.Raw()...)
			}
		}
		return key, outcomeMerged
	}
	r.bind(e)
	v, steps, err := a.by.Eval(&r.view)
	var encoded []byte
	if err == nil {
		encoded, err = expr.Encode(v)
	}
	switch ok := r.chargeEval(steps+int64(len(encoded)/bytesPerStep), err); {
	case !ok:
		return key, outcomeOverLimit
	case err != nil:
		return key, outcomeKept
	}
	return append(key, encoded...), outcomeMerged
}

// read returns the record's time or observed time, and its count from any earlier aggregation.
func (a *logAggregator) read(raw []byte) (at uint64, count int64) {
	observed := uint64(0)
	count = 1
	for c := record.NewCursor(raw); c.Next(); {
		switch {
		case c.Num == logTime && c.Type == protowire.Fixed64Type:
			at = c.Bits
		case c.Num == logObserved && c.Type == protowire.Fixed64Type:
			observed = c.Bits
		case c.Is(logAttributes):
			if name, value := record.Pair(c.Value); string(name) == a.count {
				count = countOf(value)
			}
		}
	}
	if at == 0 {
		at = observed
	}
	return at, count
}

// countOf decodes a count attribute. It returns 1 for an invalid value.
func countOf(value []byte) int64 {
	for c := record.NewCursor(value); c.Next(); {
		if n := int64(c.Bits); c.Num == record.ValueInt && c.Type == protowire.VarintType && n > 0 && n < 1<<48 {
			return n
		}
	}
	return 1
}

func (a *logAggregator) finalize(r *run, kept []entry) {
	for i := range r.acc.records {
		acc := &r.acc.records[i]
		if !acc.merged {
			continue
		}
		e := &kept[acc.index]
		s := record.Splice{Message: e.Raw}
		for c := record.NewCursor(e.Raw); c.Next(); {
			if !c.Is(logAttributes) {
				continue
			}
			switch name, _ := record.Pair(c.Value); string(name) {
			case a.count, firstKey, lastKey:
				s.Remove(&c.Field)
			}
		}
		out := s.End()
		n := protowire.AppendVarint(protowire.AppendTag(nil, record.ValueInt, protowire.VarintType), uint64(acc.count))
		out = record.AppendBytes(out, logAttributes, record.AppendPair(nil, a.count, n))
		out = appendTime(appendTime(out, firstKey, acc.first), lastKey, acc.last)
		e.Raw, e.edited = out, true
	}
}

// appendTime appends a timestamp attribute in RFC 3339, or in Unix nanoseconds if it overflows an
// int64.
func appendTime(dst []byte, key string, ns uint64) []byte {
	text := strconv.FormatUint(ns, 10)
	if int64(ns) >= 0 {
		text = time.Unix(0, int64(ns)).UTC().Format(time.RFC3339Nano)
	}
	return record.AppendBytes(dst, logAttributes, record.AppendPair(nil, key, record.AppendBytes(nil, record.ValueString, []byte(text))))
}
