package translate

import (
	"encoding/binary"
	"encoding/hex"

	"github.com/cespare/xxhash/v2"
	"go.opentelemetry.io/collector/pdata/pcommon"

	"github.com/triflow/triflow/pkg/otlp"
)

// text formats an attribute value as Prometheus does.
func text(v otlp.Value) string {
	if s, ok := v.StringBytes(); ok || v.Kind() == otlp.ValueEmpty {
		return string(s)
	}

	out := pcommon.NewValueEmpty()
	copyValue(out, v, 0)
	return out.AsString()
}

func copyValue(dst pcommon.Value, v otlp.Value, depth int) {
	if depth > otlp.MaxDepth {
		return
	}

	switch v.Kind() {
	case otlp.ValueString, otlp.ValueBytes:
		dst.SetStr(v.Text())
	case otlp.ValueBool:
		b, _ := v.Bool()
		dst.SetBool(b)
	case otlp.ValueInt:
		n, _ := v.Int()
		dst.SetInt(n)
	case otlp.ValueDouble:
		f, _ := v.Float()
		dst.SetDouble(f)
	case otlp.ValueArray:
		elements := dst.SetEmptySlice()
		for element := range v.Elements {
			copyValue(elements.AppendEmpty(), element, depth+1)
		}
	case otlp.ValueMap:
		entries := dst.SetEmptyMap()
		for key, entry := range v.Map().All {
			if entries.Len() < maxTextBytes { // PutEmpty takes linear time, and the text is truncated
				copyValue(entries.PutEmpty(string(key)), entry, depth+1)
			}
		}
	}
}

// hashKeys is like Attributes.Hash but omits the values that their label text determines. It appears
// in stored labels, so changing it starts new series.
func hashKeys(attributes otlp.Attributes) (sum uint64) {
	for key, v := range attributes.All {
		kind := v.Kind()
		h := uint64(kind)
		if kind == otlp.ValueMap || kind == otlp.ValueArray {
			h = v.Hash()
		}

		sum += otlp.MixHash(h, xxhash.Sum64(key))
	}
	return sum
}

func formatHash(h uint64) string {
	return hex.EncodeToString(binary.BigEndian.AppendUint64(make([]byte, 0, 8), h))
}
