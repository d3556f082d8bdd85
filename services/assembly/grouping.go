package assembly

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
)

// Grouping defines the groups of an aggregation.
type Grouping struct {
	// Traces selects counting traces instead of spans.
	Traces bool
	Keys   []GroupKey
	// Step is the bucket width when grouping by time.
	Step time.Duration
}

// GroupKey is one dimension of a Grouping.
type GroupKey struct {
	Of keyOf
	// Attribute is the attribute key for ByResource, BySpan and ByEvent.
	Attribute string
}

// Field is a span property to group by.
type keyOf uint8

// Fields to group by.
const (
	byService keyOf = iota
	byOperation
	byKind
	byStatus
	byTime
	byResource
	bySpan
	byEvent
)

// fieldNames holds the API name of each field. Attribute fields are prefixes.
var keyNames = []string{byService: "service", byOperation: "operation", byKind: "kind", byStatus: "status", byTime: "time", byResource: "resource.", bySpan: "span.", byEvent: "event."}

// ParseGroupKey parses a key such as "service" or "span.http.route".
func parseKey(text string) (GroupKey, error) {
	for of, name := range keyNames {
		rest, found := strings.CutPrefix(text, name)
		if found && (keyOf(of) >= byResource) == (rest != "") {
			return GroupKey{Of: keyOf(of), Attribute: rest}, nil
		}
	}
	return GroupKey{}, fmt.Errorf("must be service, operation, kind, status, time, resource.KEY, span.KEY or event.KEY, got %q", text)
}

// HasAttributes reports whether any key is an attribute.
func (g *Grouping) attributes() bool {
	return slices.ContainsFunc(g.Keys, func(k GroupKey) bool { return k.Of >= byResource })
}

// ReadAttributes fills the nil elements of values from a span. The values may alias v.
func (g *Grouping) read(v *otlp.Traces, s *otlp.Span, values [][]byte) {
	for i := range g.Keys {
		if k := &g.Keys[i]; values[i] == nil && k.Of >= byResource {
			if value, ok := k.value(v, s); ok {
				values[i] = textOf(value)
			}
		}
	}
}

func (k *GroupKey) value(v *otlp.Traces, s *otlp.Span) (otlp.Value, bool) {
	switch k.Of {
	case byResource:
		return v.ResourceAttr(s.Resource, k.Attribute)
	case bySpan:
		return v.SpanAttr(s, k.Attribute)
	}
	for e := range v.Events(s) {
		if value, ok := v.DetailAttr(e, k.Attribute); ok {
			return value, true
		}
	}
	return otlp.Value{}, false
}

// valueText formats a value. Strings are not copied.
func textOf(v otlp.Value) []byte {
	if b, is := v.Chars(); is {
		return b
	}
	return []byte(v.Text())
}

// serviceName returns the service name of a resource without copying it.
func serviceOf(v *otlp.Traces, resource int32) []byte {
	if value, ok := v.ResourceAttr(resource, "service.name"); ok {
		if b := textOf(value); len(b) > 0 {
			return b
		}
	}
	return []byte(otlp.UnknownService)
}

// maxGroupValueBytes is the length at which group values are truncated.
const maxValue = 1000

func short(text []byte) []byte { return text[:min(len(text), maxValue)] }

// API names of the OTLP enums.
var (
	kindNames   = []string{"unspecified", "internal", "server", "client", "producer", "consumer"}
	statusNames = []string{"unset", "ok", "error"}
)

// Values decodes a group key into one string per dimension.
func (g *Grouping) texts(key string) []string {
	texts := make([]string, len(g.Keys))
	r := reader{b: []byte(key)}
	for i := range g.Keys {
		b := r.text()
		switch g.Keys[i].Of {
		case byKind:
			texts[i] = kindNames[b[0]]
		case byStatus:
			texts[i] = statusNames[b[0]]
		case byTime:
			texts[i] = time.Unix(0, int64(binary.BigEndian.Uint64(b))).UTC().Format(time.RFC3339)
		default:
			texts[i] = strings.ToValidUTF8(string(b), "")
		}
	}
	return texts
}

// String is the inverse of ParseGroupKey.
func (k *GroupKey) String() string { return keyNames[k.Of] + k.Attribute }

// MaxAggregateGroups bounds the groups of an aggregation. The rest are counted as other.
const maxTallied = 10_000
