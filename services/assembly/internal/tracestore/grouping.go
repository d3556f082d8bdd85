package tracestore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// Grouping defines the groups of an aggregation.
type Grouping struct {
	// Traces selects counting traces instead of spans.
	Traces bool
	Keys   []GroupKey
	// Step is the bucket width when grouping by time.
	Step time.Duration
	// EmptyValue is the value of an attribute that is present but empty. A missing attribute has the value "".
	EmptyValue string
}

// GroupKey is one dimension of a Grouping.
type GroupKey struct {
	Field Field
	// Attribute is the attribute key for ByResource, BySpan and ByEvent.
	Attribute string
}

// Field is a span property to group by.
type Field uint8

// Fields to group by.
const (
	ByService Field = iota
	ByServiceID
	ByOperation
	ByKind
	ByStatus
	ByTime
	ByDuration
	ByResource
	BySpan
	ByEvent
)

// fieldNames holds the API name of each field. Attribute fields are prefixes.
var fieldNames = []string{
	ByService: "service", ByServiceID: "service_id", ByOperation: "operation", ByKind: "kind", ByStatus: "status",
	ByTime: "time", ByDuration: "duration", ByResource: "resource.", BySpan: "span.", ByEvent: "event.",
}

// ParseGroupKey parses a key such as "service" or "span.http.route".
func ParseGroupKey(text string) (GroupKey, error) {
	for field, name := range fieldNames {
		rest, found := strings.CutPrefix(text, name)
		if found && (Field(field) >= ByResource) == (rest != "") {
			return GroupKey{Field: Field(field), Attribute: rest}, nil
		}
	}
	return GroupKey{}, fmt.Errorf("must be service, service_id, operation, kind, status, time, duration, resource.KEY, span.KEY or event.KEY, got %q", text)
}

// HasAttributes reports whether any key is an attribute.
func (g *Grouping) HasAttributes() bool {
	return slices.ContainsFunc(g.Keys, func(k GroupKey) bool { return k.Field >= ByResource })
}

// KeyIndex returns the index of the first key with the given field, or -1.
func (g *Grouping) KeyIndex(field Field) int {
	return slices.IndexFunc(g.Keys, func(k GroupKey) bool { return k.Field == field })
}

// ReadAttributes fills the nil elements of values from a span. The values may alias v.
func (g *Grouping) ReadAttributes(v *otlp.Traces, s *otlp.Span, values [][]byte) {
	for i := range g.Keys {
		if k := &g.Keys[i]; values[i] == nil && k.Field >= ByResource {
			if value, ok := k.value(v, s); ok {
				values[i] = ValueText(value)
				if len(values[i]) == 0 {
					values[i] = []byte(g.EmptyValue)
				}
			}
		}
	}
}

func (k *GroupKey) value(v *otlp.Traces, s *otlp.Span) (otlp.Value, bool) {
	switch k.Field {
	case ByResource:
		return v.ResourceAttr(s.Resource, k.Attribute)
	case BySpan:
		return v.SpanAttr(s, k.Attribute)
	}

	for e := range v.Events(s) {
		if value, ok := v.EventOrLinkAttr(e, k.Attribute); ok {
			return value, true
		}
	}
	return otlp.Value{}, false
}

// ValueText formats a value. Strings are not copied.
func ValueText(v otlp.Value) []byte {
	if b, ok := v.StringBytes(); ok {
		return b
	}
	return []byte(v.Text())
}

// API names of the OTLP enums.
var (
	kindNames   = []string{"unspecified", "internal", "server", "client", "producer", "consumer"}
	statusNames = []string{"unset", "ok", "error"}
)

// AppendKey appends the group key of a span or trace. values holds the results of ReadAttributes.
func (g *Grouping) AppendKey(key, service, operation []byte, o *model.SpanOutline, values [][]byte) []byte {
	for i := range g.Keys {
		switch g.Keys[i].Field {
		case ByService:
			key = codec.AppendBytes(key, truncateValue(ServiceName(service)))
		case ByServiceID:
			key = codec.AppendBytes(key, truncateValue(service))
		case ByOperation:
			key = codec.AppendBytes(key, truncateValue(operation))
		case ByKind:
			key = append(key, 1, o.Kind)
		case ByStatus:
			key = append(key, 1, o.Status)
		case ByTime:
			at := o.Start - o.Start%int64(g.Step)
			key = binary.BigEndian.AppendUint64(append(key, 8), uint64(at))
		case ByDuration:
			key = binary.BigEndian.AppendUint16(append(key, 2), uint16(durationBucket(o.Duration)))
		default:
			key = codec.AppendBytes(key, truncateValue(values[i]))
		}
	}
	return key
}

// durationScale is the scale of the exponential buckets of ByDuration, which gives four buckets for each doubling.
const durationScale = 2

// durationBucket returns the index of the bucket of a duration. A duration of zero counts as 1 ns.
func durationBucket(nanos uint64) int { return exphist.Index(max(nanos, 1), durationScale) }

// ServiceName returns the name in a service ID. It does not copy an unqualified name.
func ServiceName(service []byte) []byte {
	if bytes.IndexByte(service, ',') < 0 {
		return service
	}
	return []byte(entity.ServiceName(string(service)))
}

// maxGroupValueBytes is the length at which group values are truncated.
const maxGroupValueBytes = 1000

func truncateValue(text []byte) []byte { return text[:min(len(text), maxGroupValueBytes)] }

// Values decodes a group key into one string per dimension.
func (g *Grouping) Values(key string) []string {
	texts := make([]string, len(g.Keys))
	r := codec.Reader{Buf: []byte(key)}
	for i := range g.Keys {
		b := r.Bytes()
		switch g.Keys[i].Field {
		case ByKind:
			texts[i] = kindNames[b[0]]
		case ByStatus:
			texts[i] = statusNames[b[0]]
		case ByTime:
			texts[i] = time.Unix(0, int64(binary.BigEndian.Uint64(b))).UTC().Format(time.RFC3339)
		case ByDuration:
			bucket := int16(binary.BigEndian.Uint16(b))
			texts[i] = strconv.FormatFloat(math.Exp2(float64(bucket+1)/(1<<durationScale)), 'g', 6, 64)
		default:
			texts[i] = strings.ToValidUTF8(string(b), "")
		}
	}
	return texts
}

// MaxAggregateGroups bounds the groups of an aggregation. The rest are counted as other.
const MaxAggregateGroups = 10_000
