package clickhouse

import (
	"bytes"
	"encoding/base64"
	"math"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// An attribute column is an array of entries (Key, Type, Value). It begins with the attributes in their
// order, with the otlp.ValueKind as Type and the result of otlp.Value.Text as Value. Other entries have
// these types.
const (
	// typeEncoded follows an attribute that its text does not determine, such as a map. Value is the
	// encoded KeyValue.
	typeEncoded = 8
	// typeNested is added to the kind of an array element or a map entry, which filters can match. Key
	// is its path. These entries come last.
	typeNested = 16
)

// Attributes maps a repeated KeyValue field to an attribute column.
func Attributes(number protowire.Number, name string) *Field {
	return attributes(number, name, "String")
}

func attributes(number protowire.Number, name, valueType string) *Field {
	column := NewArray(name, NewColumns("Key "+Dictionary, "Type UInt8", "Value "+valueType))
	return &Field{number: number, wire: protowire.BytesType, column: column, attributes: &attributeWriter{column: column}}
}

// AttributeMap returns an SQL expression that converts an attribute column to a map of texts, as the
// Collector's exporter stores it.
func AttributeMap(column string) string {
	return "CAST(arrayMap(a -> (a.Key, a.Value), arrayFilter(a -> a.Type < " + strconv.Itoa(typeEncoded) + ", " + column + ")), 'Map(String, String)')"
}

type attributeWriter struct {
	column         *Column
	text, restored []byte // reused
}

// append adds a row with the given encoded KeyValue messages.
func (w *attributeWriter) append(keyValues [][]byte) {
	hasNested := false
	for _, encoded := range keyValues {
		key, value := otlp.ParseKeyValue(encoded)
		kind := value.Kind()
		w.text = value.AppendText(w.text[:0])
		w.appendEntry(key, uint8(kind), w.text)
		w.restored = appendKeyValue(w.restored[:0], key, kind, w.text)
		if !bytes.Equal(w.restored, encoded) {
			w.appendEntry(key, typeEncoded, encoded)
		}

		hasNested = hasNested || kind == otlp.ValueArray || kind == otlp.ValueMap
	}
	if hasNested {
		w.appendNested(keyValues)
	}
	w.column.endArray()
}

// appendNested adds the values inside the first attribute with each key.
func (w *attributeWriter) appendNested(keyValues [][]byte) {
	add := func(path []byte, v otlp.Value) {
		w.text = v.AppendText(w.text[:0])
		w.appendEntry(path, typeNested+uint8(v.Kind()), w.text)
	}
	addElements := func(path []byte, v otlp.Value) {
		for element := range v.Elements {
			add(path, element)
		}
	}
	seen := make(map[string]bool)
	for _, encoded := range keyValues {
		key, value := otlp.ParseKeyValue(encoded)
		if seen[string(key)] {
			continue
		}

		seen[string(key)] = true
		addElements(key, value)
		filter.Nested(key, value, func(path []byte, v otlp.Value) {
			add(path, v)
			addElements(path, v)
		})
	}
}

func (w *attributeWriter) appendEntry(key []byte, entryType uint8, value []byte) {
	w.column.elements[0].appendBytes(key)
	w.column.elements[1].appendNumber(uint64(entryType))
	w.column.elements[2].appendBytes(value)
}

// readAttributes reads an attribute column in the RowBinary format and returns encoded KeyValue messages.
func readAttributes(r *codec.Reader) (keyValues [][]byte) {
	for n := r.Uvarint(); n > 0 && !r.Failed; n-- {
		key := r.Bytes()
		entryType := r.Byte()
		value := r.Bytes()
		if entryType < typeEncoded {
			keyValues = append(keyValues, appendKeyValue(nil, key, otlp.ValueKind(entryType), value))
		} else if entryType == typeEncoded && len(keyValues) > 0 {
			keyValues[len(keyValues)-1] = value
		}
	}
	return keyValues
}

// appendKeyValue encodes a scalar attribute from its text. It encodes other values as empty.
func appendKeyValue(dst, key []byte, kind otlp.ValueKind, text []byte) []byte {
	var buf [128]byte // avoids an allocation for short values
	value, number := buf[:0], protowire.Number(kind)

	switch kind {
	case otlp.ValueString:
		value = protowire.AppendBytes(protowire.AppendTag(value, number, protowire.BytesType), text)
	case otlp.ValueBytes:
		decoded, _ := base64.StdEncoding.AppendDecode(nil, text)
		value = protowire.AppendBytes(protowire.AppendTag(value, number, protowire.BytesType), decoded)
	case otlp.ValueBool:
		value = codec.AppendBool(protowire.AppendTag(value, number, protowire.VarintType), string(text) == "true")
	case otlp.ValueInt:
		n, _ := strconv.ParseInt(string(text), 10, 64)
		value = protowire.AppendVarint(protowire.AppendTag(value, number, protowire.VarintType), uint64(n))
	case otlp.ValueDouble:
		x, _ := strconv.ParseFloat(string(text), 64)
		value = protowire.AppendFixed64(protowire.AppendTag(value, number, protowire.Fixed64Type), math.Float64bits(x))
	}
	if len(key) > 0 {
		dst = protowire.AppendBytes(protowire.AppendTag(dst, 1, protowire.BytesType), key)
	}
	return protowire.AppendBytes(protowire.AppendTag(dst, 2, protowire.BytesType), value)
}
