package clickhouse

import (
	"fmt"
	"iter"
	"math"
	"time"

	chcolumn "github.com/ClickHouse/clickhouse-go/v2/lib/column"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// The exporter's names of the OTLP enum values.
var (
	kindNames   = []any{"Unspecified", "Internal", "Server", "Client", "Producer", "Consumer"}
	statusNames = []any{"Unset", "Ok", "Error"}
)

// Field numbers of InstrumentationScope and Span.Link.
const scopeNameField, scopeVersionField, linkTraceStateField = 1, 2, 3

// attributes is a map column value that keeps the order and the repeated keys of its source. It
// spares the driver from using reflection.
type attributes struct {
	keys, values []any
	at           int
}

// Put implements column.IterableOrderedMap.
func (a *attributes) Put(key, value any) {
	a.keys, a.values = append(a.keys, key), append(a.values, value)
}

// Iterator implements column.IterableOrderedMap. Only one iterator can be used at a time.
func (a *attributes) Iterator() chcolumn.MapIterator {
	a.at = -1
	return a
}

// Next implements column.MapIterator.
func (a *attributes) Next() bool {
	a.at++
	return a.at < len(a.keys)
}

// Key implements column.MapIterator.
func (a *attributes) Key() any { return a.keys[a.at] }

// Value implements column.MapIterator.
func (a *attributes) Value() any { return a.values[a.at] }

// spanEncoder converts the spans of one write to rows of spansTable.
type spanEncoder struct {
	view     otlp.Traces
	entities entity.Cache
	// resources holds the attributes of encoded resources, and names the strings that many rows share.
	resources map[string]*attributes
	names     map[string]any
	attrs     attributes
	row       []any
}

func appendSpans(w *write, add addRow) error {
	e := spanEncoder{resources: make(map[string]*attributes), names: make(map[string]any)}
	for i := range w.fragments {
		if err := e.appendFragment(&w.fragments[i], w.time, add); err != nil {
			return fmt.Errorf("trace %s: %w", w.fragments[i].Trace, err)
		}
	}
	return nil
}

func (e *spanEncoder) appendFragment(f *tracestore.Fragment, now time.Time, add addRow) error {
	v := &e.view
	if err := v.Scan(f.Spans.Request, otlp.LevelFraming); err != nil {
		return err
	}
	// Converting these once saves an allocation per row.
	var trace, tenant, weight, storedAt any = f.Summary.Proto.GetTraceId(), f.Summary.Tenant, max(f.Summary.Proto.GetAdjustedCount(), 1), now
	var scopeName, scopeVersion, service, serviceID any
	var resource *attributes
	var resolved *entity.Resolved
	begin := f.Start()
	for i := range v.Spans {
		s := &v.Spans[i]
		if i == 0 || s.Scope != v.Spans[i-1].Scope {
			scope := v.BytesOf(v.Scopes[s.Scope].Self)
			scopeName, scopeVersion = e.name(bytesField(scope, scopeNameField)), e.name(bytesField(scope, scopeVersionField))
			resource, resolved = e.resource(s.Resource), e.entities.Resolve(&v.Groups, s.Resource)
			service, serviceID = resolved.Service.Name, resolved.ServiceID
		}
		e.attrs.keys, e.attrs.values = e.attrs.keys[:0], e.attrs.values[:0]
		e.row = append(e.row[:0],
			timestamp(uint64(model.EventTime(s.Start, s.End, begin))), trace, s.ID.String(), spanID(s.Parent), e.name(v.BytesOf(s.TraceState)),
			e.name(v.BytesOf(s.Name)), kindNames[model.ValidEnum(s.Kind, otlp.KindConsumer)], service, resource, scopeName, scopeVersion,
			e.fill(&e.attrs, v.SpanAttrs(s)), model.SpanDuration(s.Start, s.End), statusNames[model.ValidEnum(s.Status, otlp.StatusError)], v.StatusMessage(s))
		e.appendEvents(s)
		e.appendLinks(s)
		e.row = append(e.row, tenant, serviceID, spanclass.Instance(v, s, resolved.Instance), s.End, weight, storedAt)
		if err := add(e.row...); err != nil {
			return err
		}
	}
	return nil
}

func (e *spanEncoder) appendEvents(s *otlp.Span) {
	var times []time.Time
	var names []string
	var attrs []chcolumn.IterableOrderedMap
	if s.Events > 0 {
		for event := range e.view.Events(s) {
			times, names = append(times, timestamp(event.Time)), append(names, e.view.Text(event.Name))
			attrs = append(attrs, e.fill(new(attributes), e.view.EventOrLinkAttrs(event)))
		}
	}
	e.row = append(e.row, times, names, attrs)
}

func (e *spanEncoder) appendLinks(s *otlp.Span) {
	var traces, spans, states []string
	var attrs []chcolumn.IterableOrderedMap
	if s.Links > 0 {
		for link := range e.view.Links(s) {
			trace, span := e.view.LinkTarget(link)
			traces, spans = append(traces, trace.String()), append(spans, spanID(span))
			states = append(states, string(bytesField(e.view.BytesOf(link.Raw), linkTraceStateField)))
			attrs = append(attrs, e.fill(new(attributes), e.view.EventOrLinkAttrs(link)))
		}
	}
	e.row = append(e.row, traces, spans, states, attrs)
}

func (e *spanEncoder) resource(i int32) *attributes {
	encoded := e.view.BytesOf(e.view.Resources[i].Self)
	a := e.resources[string(encoded)]
	if a == nil {
		a = e.fill(new(attributes), e.view.ResourceAttrs(i))
		e.resources[string(encoded)] = a
	}
	return a
}

// fill adds attributes to a in their text form.
func (e *spanEncoder) fill(a *attributes, from iter.Seq2[[]byte, otlp.Value]) *attributes {
	for key, value := range from {
		a.Put(e.name(key), value.Text())
	}
	return a
}

// name returns b as a string, which is allocated once per write.
func (e *spanEncoder) name(b []byte) any {
	name, known := e.names[string(b)]
	if !known {
		text := string(b)
		name = text
		e.names[text] = name
	}
	return name
}

// timestamp converts Unix nanoseconds, limited to the range of DateTime.
func timestamp(ns uint64) time.Time { return model.Time(min(ns, math.MaxUint32*uint64(time.Second))) }

// spanID returns "" for an absent ID, as the exporter does.
func spanID(s id.Span) string {
	if s.IsZero() {
		return ""
	}
	return s.String()
}

// bytesField returns the last occurrence of a length-delimited field in a protobuf message.
func bytesField(message []byte, field protowire.Number) (value []byte) {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			break
		}
		if number == field && kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(message)
			value, _ = protowire.ConsumeBytes(message[tag:])
		}
		message = message[size:]
	}
	return value
}
