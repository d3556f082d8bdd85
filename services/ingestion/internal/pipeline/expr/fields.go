package expr

import (
	"encoding/hex"
	"math"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// member is the type and accessor of a CEL object field.
type member struct {
	typ *cel.Type
	get func(*Record) ref.Val
}

// itemType returns the CEL type name of the item variable.
func itemType(s otlp.Signal) string {
	return [...]string{otlp.SignalTraces: "Span", otlp.SignalLogs: "LogRecord", otlp.SignalMetrics: "Point"}[s]
}

const (
	scopeType  = "Scope"
	metricType = "Metric"
	eventType  = "Event"
	linkType   = "Link"
)

// Enum value names, indexed by number.
var (
	spanKinds   = [...]string{"unspecified", "internal", "server", "client", "producer", "consumer"}
	statusCodes = [...]string{"unset", "ok", "error"}
)

var attributesType = cel.MapType(cel.StringType, cel.DynType)

// members returns the fields by type name and field name.
func members() map[string]map[string]member {
	return map[string]map[string]member{
		itemType(otlp.SignalTraces):  spanMembers(),
		itemType(otlp.SignalLogs):    logMembers(),
		itemType(otlp.SignalMetrics): pointMembers(),
		scopeType: {
			"name":       {cel.StringType, func(r *Record) ref.Val { return types.String(find(r.scope, 1).Value) }},
			"version":    {cel.StringType, func(r *Record) ref.Val { return types.String(find(r.scope, 2).Value) }},
			"attributes": {attributesType, func(r *Record) ref.Val { return &r.scopeAttrs }},
		},
		metricType: metricMembers(),
		eventType: {
			"name":       {cel.StringType, func(r *Record) ref.Val { return types.String(find(r.part, 2).Value) }},
			"time":       {cel.TimestampType, func(r *Record) ref.Val { return timestamp(find(r.part, 1).Bits) }},
			"attributes": {attributesType, func(r *Record) ref.Val { return &r.partAttrs }},
		},
		linkType: {
			"trace_id":   {cel.StringType, func(r *Record) ref.Val { return types.String(hex.EncodeToString(find(r.part, 1).Value)) }},
			"span_id":    {cel.StringType, func(r *Record) ref.Val { return types.String(hex.EncodeToString(find(r.part, 2).Value)) }},
			"attributes": {attributesType, func(r *Record) ref.Val { return &r.partAttrs }},
		},
	}
}

func spanMembers() map[string]member {
	return map[string]member{
		"name":        textField(5),
		"trace_id":    idField(1),
		"span_id":     idField(2),
		"parent_id":   idField(4),
		"trace_state": textField(3),
		"start":       timeField(7),
		"end":         timeField(8),
		"duration": {cel.DurationType, func(r *Record) ref.Val {
			// Wraps to a negative duration if the span ends before it starts.
			return types.Duration{Duration: time.Duration(r.number(8) - r.number(7))}
		}},
		"kind":   enumField(func(r *Record) uint64 { return r.number(6) }, spanKinds[:]...),
		"status": enumField(func(r *Record) uint64 { return find(find(r.raw, 15).Value, 3).Bits }, statusCodes[:]...),
		"status_message": {cel.StringType, func(r *Record) ref.Val {
			return types.String(find(find(r.raw, 15).Value, 2).Value)
		}},
		"attributes": attributesField(),
	}
}

func logMembers() map[string]member {
	return map[string]member{
		"time":          timeField(1),
		"observed_time": timeField(11),
		"severity":      {cel.IntType, func(r *Record) ref.Val { return types.Int(int32(r.number(2))) }},
		"severity_text": textField(3),
		"event_name":    textField(12),
		"trace_id":      idField(9),
		"span_id":       idField(10),
		"body":          {cel.DynType, func(r *Record) ref.Val { return value(find(r.raw, 5).Value, r) }},
		"attributes":    attributesField(),
	}
}

// metricMembers returns the fields of a metric.
func metricMembers() map[string]member {
	const name, description, unit = 1, 2, 3
	return map[string]member{
		"name":        metricText(name),
		"description": metricText(description),
		"unit":        metricText(unit),
		"type": {cel.StringType, func(r *Record) ref.Val {
			switch r.kind {
			case record.Gauge:
				return types.String("gauge")
			case record.Sum:
				return types.String("sum")
			case record.Histogram:
				return types.String("histogram")
			case record.ExponentialHistogram:
				return types.String("exponential_histogram")
			}
			return types.String("summary")
		}},
		"temporality": enumField(func(r *Record) uint64 { return find(r.metric.Data, 2).Bits }, "unspecified", "delta", "cumulative"),
		"monotonic": {cel.BoolType, func(r *Record) ref.Val {
			return types.Bool(r.kind == record.Sum && find(r.metric.Data, 3).Bits != 0)
		}},
	}
}

// pointMembers returns the fields of a data point, including those of its metric.
func pointMembers() map[string]member {
	all := metricMembers()
	all["start"], all["time"] = timeField(2), timeField(3)
	// value is 0 except for gauges and sums.
	all["value"] = member{cel.DoubleType, func(r *Record) ref.Val { return types.Double(pointValue(r)) }}
	all["count"] = member{cel.IntType, func(r *Record) ref.Val {
		if r.kind == record.Gauge || r.kind == record.Sum {
			return types.Int(0)
		}
		return types.Int(int64(r.number(4)))
	}}
	all["attributes"] = attributesField()
	return all
}

func pointValue(r *Record) float64 {
	if r.kind != record.Gauge && r.kind != record.Sum {
		return 0
	}
	for c := record.NewCursor(r.raw); c.Next(); {
		switch c.Num {
		case 4:
			return math.Float64frombits(c.Bits)
		case 6:
			return float64(int64(c.Bits))
		}
	}
	return 0
}

func textField(num protowire.Number) member {
	return member{cel.StringType, func(r *Record) ref.Val { return r.text(num) }}
}

func metricText(num protowire.Number) member {
	return member{cel.StringType, func(r *Record) ref.Val { return types.String(find(r.metric.Rest, num).Value) }}
}

func idField(num protowire.Number) member {
	return member{cel.StringType, func(r *Record) ref.Val { return types.String(hex.EncodeToString(find(r.raw, num).Value)) }}
}

func timeField(num protowire.Number) member {
	return member{cel.TimestampType, func(r *Record) ref.Val { return timestamp(r.number(num)) }}
}

func timestamp(ns uint64) ref.Val {
	return types.Timestamp{Time: time.Unix(int64(ns/1e9), int64(ns%1e9)).UTC()}
}

func attributesField() member {
	return member{attributesType, func(r *Record) ref.Val { return &r.itemAttrs }}
}

// enumField exposes an enum as a string. Unknown values map to the first name.
func enumField(number func(*Record) uint64, names ...string) member {
	values := make([]ref.Val, len(names))
	for i, w := range names {
		values[i] = types.String(w)
	}
	return member{cel.StringType, func(r *Record) ref.Val {
		if n := number(r); n < uint64(len(values)) {
			return values[n]
		}
		return values[0]
	}}
}
