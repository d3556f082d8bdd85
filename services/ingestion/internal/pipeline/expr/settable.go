package expr

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// Field describes a field that a transform can set.
type Field struct {
	Num  protowire.Number
	Wire protowire.Type
	// Within is the field number of the enclosing submessage, or 0 if there is none.
	Within protowire.Number
	// Type is the required expression type, or nil for any.
	Type *cel.Type
	// Encode returns the encoded field, which is empty for the zero value.
	Encode func(ref.Val) ([]byte, error)
}

// Fields returns the settable fields of a target by name.
func Fields(s otlp.Signal, on Target) map[string]Field {
	switch {
	case on == Events:
		return map[string]Field{"name": settableText(2)}
	case on == ScopesOnly:
		return map[string]Field{"name": settableText(1), "version": settableText(2)}
	case on == MetricsOnly:
		return map[string]Field{"name": settableText(1), "description": settableText(2), "unit": settableText(3)}
	case on == Items && s == otlp.SignalTraces:
		message, code := settableText(2), settableEnum(3, statusCodes[:])
		message.Within, code.Within = record.SpanStatus, record.SpanStatus
		return map[string]Field{"name": settableText(5), "kind": settableEnum(6, spanKinds[:]), "status": code, "status_message": message}
	case on == Items && s == otlp.SignalLogs:
		return map[string]Field{
			"time": settableTime(1), "observed_time": settableTime(11), "trace_id": settableID(9, 16), "span_id": settableID(10, 8),
			"severity": settableSeverity(2), "severity_text": settableText(3), "event_name": settableText(12),
			"body": {Num: 5, Wire: protowire.BytesType, Encode: func(v ref.Val) ([]byte, error) {
				raw, err := Encode(v)
				return record.AppendBytes(nil, 5, raw), err
			}},
		}
	}
	return nil
}

func settableText(num protowire.Number) Field {
	return Field{Num: num, Wire: protowire.BytesType, Type: cel.StringType, Encode: func(v ref.Val) ([]byte, error) {
		text, ok := v.(types.String)
		switch {
		case !ok:
			return nil, fmt.Errorf("value of type %s, want a string", v.Type().TypeName())
		case len(text) > MaxValueBytes || !utf8.ValidString(string(text)):
			return nil, fmt.Errorf("string of %d bytes, want at most %d of UTF-8", len(text), MaxValueBytes)
		case text == "":
			return nil, nil
		}
		return record.AppendBytes(nil, num, []byte(text)), nil
	}}
}

func settableEnum(num protowire.Number, names []string) Field {
	return Field{Num: num, Wire: protowire.VarintType, Type: cel.StringType, Encode: func(v ref.Val) ([]byte, error) {
		text, _ := v.(types.String)
		i := slices.Index(names, string(text))
		if i < 0 {
			return nil, fmt.Errorf("%.40q, want one of %v", string(text), names)
		}
		return settableNumber(num, i), nil
	}}
}

// maxSeverity is SEVERITY_NUMBER_FATAL4.
const maxSeverity = 24

func settableSeverity(num protowire.Number) Field {
	return Field{Num: num, Wire: protowire.VarintType, Type: cel.IntType, Encode: func(v ref.Val) ([]byte, error) {
		n, ok := v.(types.Int)
		if !ok || n < 0 || n > maxSeverity {
			return nil, fmt.Errorf("severity %v, want 0 to %d", v, maxSeverity)
		}
		return settableNumber(num, int(n)), nil
	}}
}

// settableTime accepts timestamps representable as Unix nanoseconds.
func settableTime(num protowire.Number) Field {
	return Field{Num: num, Wire: protowire.Fixed64Type, Type: cel.TimestampType, Encode: func(v ref.Val) ([]byte, error) {
		t, ok := v.(types.Timestamp)
		if !ok || t.Unix() < 0 || t.Unix() >= math.MaxInt64/int64(time.Second) {
			return nil, fmt.Errorf("time must be between 1970 and 2262, got %v", v.Value())
		}
		if t.UnixNano() == 0 {
			return nil, nil
		}
		return protowire.AppendFixed64(protowire.AppendTag(nil, num, protowire.Fixed64Type), uint64(t.UnixNano())), nil
	}}
}

// settableID accepts a hex ID of size bytes, or "" to clear it.
func settableID(num protowire.Number, size int) Field {
	return Field{Num: num, Wire: protowire.BytesType, Type: cel.StringType, Encode: func(v ref.Val) ([]byte, error) {
		text, _ := v.(types.String)
		if text == "" && v.Type() == types.StringType {
			return nil, nil
		}
		id, err := hex.DecodeString(string(text))
		if err != nil || len(id) != size || bytes.Equal(id, make([]byte, size)) {
			return nil, fmt.Errorf("%.40q, want %d hex digits, not all zero", string(text), 2*size)
		}
		return record.AppendBytes(nil, num, id), nil
	}}
}

func settableNumber(num protowire.Number, n int) []byte {
	if n == 0 {
		return nil
	}
	return appendNumber(nil, num, uint64(n))
}
