package expr

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// parseJSON parses a JSON document. It converts through AnyValue to preserve key order.
func parseJSON(text ref.Val) ref.Val {
	document := string(text.(types.String))
	if len(document) > MaxValueBytes {
		return types.NewErr("JSON of %d bytes, want at most %d", len(document), MaxValueBytes)
	}
	d := json.NewDecoder(strings.NewReader(document))
	d.UseNumber()
	raw, err := appendJSON(nil, d, 0)
	if err == nil {
		if _, more := d.Token(); !errors.Is(more, io.EOF) {
			err = errors.New("unexpected trailing data")
		}
	}
	if err != nil {
		return types.NewErr("JSON: %v", err)
	}
	return value(raw, &Record{})
}

// appendJSON appends the next value of d as an AnyValue.
func appendJSON(dst []byte, d *json.Decoder, depth int) ([]byte, error) {
	if depth > otlp.MaxDepth/2 {
		return nil, fmt.Errorf("nested deeper than %d", otlp.MaxDepth/2)
	}
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	switch v := token.(type) {
	case string:
		return record.AppendBytes(dst, record.ValueString, []byte(v)), nil
	case bool:
		return appendNumber(dst, record.ValueBool, protowire.EncodeBool(v)), nil
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return appendNumber(dst, record.ValueInt, uint64(n)), nil
		}
		n, err := v.Float64()
		if err != nil {
			return nil, err
		}
		return appendDouble(dst, n), nil
	case json.Delim:
		return appendNested(dst, d, v == '{', depth)
	}
	return dst, nil // null
}

// appendNested appends an array or object whose opening delimiter has been read.
func appendNested(dst []byte, d *json.Decoder, isMap bool, depth int) ([]byte, error) {
	var body []byte
	for d.More() {
		var key json.Token
		var err error
		if isMap {
			if key, err = d.Token(); err != nil {
				return nil, err
			}
		}
		v, err := appendJSON(nil, d, depth+1)
		if err != nil {
			return nil, err
		}
		if isMap {
			v = record.AppendPair(nil, key.(string), v)
		}
		body = record.AppendBytes(body, record.ListElement, v)
	}
	if _, err := d.Token(); err != nil {
		return nil, err
	}
	if isMap {
		return record.AppendBytes(dst, record.ValueMap, body), nil
	}
	return record.AppendBytes(dst, record.ValueArray, body), nil
}
