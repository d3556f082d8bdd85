package body

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math"
	"strconv"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/triflow/triflow/pkg/logmining/drain"
)

// maxDepth is the nesting depth beyond which values are rendered as "…".
const maxDepth = 32

// Text renders a body: strings unchanged, bytes as base64, lists and maps as JSON, and nil as "".
func Text(v *commonv1.AnyValue) string { return text(v, base64.StdEncoding.EncodeToString) }

// maskedText is like Text but replaces bytes with a wildcard.
func maskedText(v *commonv1.AnyValue) string {
	return text(v, func([]byte) string { return drain.Wildcard })
}

func text(v *commonv1.AnyValue, formatBytes func([]byte) string) string {
	switch x := v.GetValue().(type) {
	case nil:
		return ""
	case *commonv1.AnyValue_StringValue:
		return x.StringValue
	case *commonv1.AnyValue_BytesValue:
		return formatBytes(x.BytesValue)
	case *commonv1.AnyValue_DoubleValue:
		return strconv.FormatFloat(x.DoubleValue, 'g', -1, 64)
	}

	w := jsonWriter{formatBytes: formatBytes}
	w.value(v, 0)
	return string(w.out)
}

// jsonWriter preserves field order and duplicate keys, and writes NaN and infinities as strings.
type jsonWriter struct {
	out         []byte
	formatBytes func([]byte) string
}

func (w *jsonWriter) value(v *commonv1.AnyValue, depth int) {
	if depth > maxDepth {
		w.string("…")
		return
	}

	switch x := v.GetValue().(type) {
	case *commonv1.AnyValue_StringValue:
		w.string(x.StringValue)
	case *commonv1.AnyValue_BoolValue:
		w.out = strconv.AppendBool(w.out, x.BoolValue)
	case *commonv1.AnyValue_IntValue:
		w.out = strconv.AppendInt(w.out, x.IntValue, 10)
	case *commonv1.AnyValue_DoubleValue:
		w.double(x.DoubleValue)
	case *commonv1.AnyValue_BytesValue:
		w.string(w.formatBytes(x.BytesValue))
	case *commonv1.AnyValue_ArrayValue:
		w.array(x.ArrayValue.GetValues(), depth)
	case *commonv1.AnyValue_KvlistValue:
		w.object(x.KvlistValue.GetValues(), depth)
	default:
		w.out = append(w.out, "null"...)
	}
}

func (w *jsonWriter) double(x float64) {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		w.string(strconv.FormatFloat(x, 'g', -1, 64))
		return
	}

	w.out = strconv.AppendFloat(w.out, x, 'g', -1, 64)
}

func (w *jsonWriter) array(values []*commonv1.AnyValue, depth int) {
	w.out = append(w.out, '[')
	for i, e := range values {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		w.value(e, depth+1)
	}

	w.out = append(w.out, ']')
}

func (w *jsonWriter) object(fields []*commonv1.KeyValue, depth int) {
	w.out = append(w.out, '{')
	for i, f := range fields {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		w.string(f.GetKey())
		w.out = append(w.out, ':')
		w.value(f.GetValue(), depth+1)
	}

	w.out = append(w.out, '}')
}

// string writes s without HTML escaping.
func (w *jsonWriter) string(s string) {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(s); err != nil { // unreachable for strings
		w.out = append(w.out, `""`...)
		return
	}

	w.out = append(w.out, bytes.TrimSuffix(buf.Bytes(), []byte("\n"))...)
}
