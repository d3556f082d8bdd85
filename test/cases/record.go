package cases

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// record is a span or log record from the API. fields uses OTLP/JSON names.
type record struct {
	service    string
	fields     map[string]any
	attributes map[string]any
	flags      []string  // data quality flags
	note       *spanNote // set only for stored spans
}

// name returns "service/operation".
func (r record) name() string { return r.service + "/" + fmt.Sprint(r.fields["name"]) }

// decodeAttributes converts a list of KeyValue to a map.
func decodeAttributes(list any) map[string]any {
	out := map[string]any{}
	items, _ := list.([]any)
	for _, item := range items {
		kv, _ := item.(map[string]any)
		key, _ := kv["key"].(string)
		out[key] = decodeValue(kv["value"])
	}
	return out
}

// decodeValue unwraps an AnyValue. Integers stay decimal strings and bytes stay base64.
func decodeValue(value any) any {
	v, _ := value.(map[string]any)
	for kind, x := range v {
		inner, _ := x.(map[string]any)
		switch kind {
		case "stringValue", "boolValue", "doubleValue", "intValue", "bytesValue":
			return x
		case "arrayValue":
			out := []any{}
			values, _ := inner["values"].([]any)
			for _, e := range values {
				out = append(out, decodeValue(e))
			}
			return out
		case "kvlistValue":
			return decodeAttributes(inner["values"])
		}
	}
	return nil
}

// enums maps the enum names in the API to their numbers.
var enums = map[string]int{
	"SPAN_KIND_UNSPECIFIED": 0, "SPAN_KIND_INTERNAL": 1, "SPAN_KIND_SERVER": 2, "SPAN_KIND_CLIENT": 3, "SPAN_KIND_PRODUCER": 4, "SPAN_KIND_CONSUMER": 5,
	"STATUS_CODE_UNSET": 0, "STATUS_CODE_OK": 1, "STATUS_CODE_ERROR": 2,
}

// field looks up a field path from a case. present is false if the API does not expose the field.
func (r record) field(name string) (value any, present bool) {
	head, rest, _ := strings.Cut(name, ".")
	switch {
	case name == "":
		return r.fields, true
	case head == "attributes":
		return r.attributes[rest], true
	case name == "quality_flags":
		return r.flags, true
	case name == "duration_ns" && r.note != nil:
		duration, err := time.ParseDuration(r.note.Duration)
		return strconv.FormatInt(duration.Nanoseconds(), 10), err == nil
	case rest == "count":
		list, found := r.fields[camel(head)].([]any)
		return json.Number(strconv.Itoa(len(list))), found
	case name == "event_time":
		text, found := r.fields["time"].(string)
		if r.note != nil {
			text, found = r.note.EventTime, true
		}

		at, err := time.Parse(time.RFC3339Nano, text)
		return strconv.FormatInt(at.UnixNano(), 10), found && err == nil
	}

	value, present = r.fields[camel(head)]
	for part := range strings.SplitSeq(rest, ".") {
		if rest == "" {
			break
		}

		inner, _ := value.(map[string]any)
		if exact, found := inner[part]; found { // body keys are not camel-cased
			value = exact
			continue
		}

		value = inner[camel(part)]
	}
	if n, found := enums[fmt.Sprint(value)]; found {
		value = json.Number(strconv.Itoa(n))
	}
	return value, present
}

var underscore = regexp.MustCompile(`_[a-z]`)

// camel converts a protobuf field name to its JSON name.
func camel(name string) string {
	return underscore.ReplaceAllStringFunc(name, func(s string) string { return strings.ToUpper(s[1:]) })
}

// compare applies a case's operator to a value. received is when the item was sent.
func compare(value any, op string, want any, received time.Time) error {
	fail := func() error { return fmt.Errorf("%s, want %s %s", toJSON(value), op, toJSON(want)) }
	ok := false

	switch op {
	case "exists":
		ok = value != nil
	case "empty":
		ok = value == nil || slices.Contains([]string{`""`, "[]", "{}"}, toJSON(value))
	case "eq":
		ok = same(value, want)
	case "in":
		list, _ := want.([]any)
		ok = slices.ContainsFunc(list, func(w any) bool { return same(value, w) })
	case "contains":
		switch v := value.(type) {
		case string:
			ok = strings.Contains(v, fmt.Sprint(want))
		case []string:
			ok = slices.Contains(v, fmt.Sprint(want))
		}
	case "bytes_hex":
		b, err := base64.StdEncoding.DecodeString(fmt.Sprint(value))
		ok = err == nil && hex.EncodeToString(b) == want
	case "within_of_receive_s":
		n, err := strconv.ParseInt(fmt.Sprint(value), 10, 64)
		limit, err2 := strconv.ParseFloat(fmt.Sprint(want), 64)
		ok = err == nil && err2 == nil && time.Unix(0, n).Sub(received).Abs().Seconds() <= limit
	default:
		return unknown("op " + op)
	}
	if !ok {
		return fail()
	}
	return nil
}

// same compares numbers and numeric strings exactly, without rounding to float64, and other values
// by their JSON encoding.
func same(value, want any) bool {
	if a, b := rational(value), rational(want); a != nil && b != nil {
		return a.Cmp(b) == 0
	}
	return toJSON(value) == toJSON(want)
}

func rational(v any) *big.Rat {
	switch v.(type) {
	case string, json.Number, float64, int:
		if r, ok := new(big.Rat).SetString(fmt.Sprint(v)); ok {
			return r
		}
	}
	return nil
}

func toJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint(v)
	}
	return string(b)
}
