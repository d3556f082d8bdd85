package clickhouse

import (
	"encoding/hex"
	"fmt"
	"math"
	"time"

	chproto "github.com/ClickHouse/ch-go/proto"
	"github.com/ClickHouse/clickhouse-go/v2/lib/driver"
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
	kindNames   = []string{"Unspecified", "Internal", "Server", "Client", "Producer", "Consumer"}
	statusNames = []string{"Unset", "Ok", "Error"}
)

// Field numbers of InstrumentationScope and Span.Link.
const scopeNameField, scopeVersionField, linkTraceStateField = 1, 2, 3

// spanEncoder converts spans to the columns of spansTable. The zero value is ready to use.
type spanEncoder struct {
	view     otlp.Traces
	entities entity.Cache
	loader   columnLoader
	// resources is keyed by the encoded resource.
	resources map[string]mapRow

	timestamp, duration, end, storedAt, eventTime, eventEnds, linkEnds      chproto.ColUInt64
	instance                                                                chproto.ColUInt32
	weight                                                                  chproto.ColFloat64
	trace, span, parent, traceState, scopeName, scopeVersion, statusMessage chproto.ColStr
	linkTrace, linkSpan, linkState                                          chproto.ColStr
	name, kind, service, status, tenant, serviceID, eventName               dictionaryColumn
	resourceAttributes, spanAttributes, eventAttributes, linkAttributes     mapColumn
}

// load fills an empty batch with the spans of w. It reuses the memory of the previous call.
func (e *spanEncoder) load(batch driver.Batch, w *write) error {
	columns := []columnData{
		&e.timestamp, &e.trace, &e.span, &e.parent, &e.traceState, &e.name, &e.kind, &e.service, &e.resourceAttributes,
		&e.scopeName, &e.scopeVersion, &e.spanAttributes, &e.duration, &e.status, &e.statusMessage,
		arrayColumn{&e.eventEnds, &e.eventTime},
		arrayColumn{&e.eventEnds, &e.eventName},
		arrayColumn{&e.eventEnds, &e.eventAttributes},
		arrayColumn{&e.linkEnds, &e.linkTrace},
		arrayColumn{&e.linkEnds, &e.linkSpan},
		arrayColumn{&e.linkEnds, &e.linkState},
		arrayColumn{&e.linkEnds, &e.linkAttributes},
		&e.tenant, &e.serviceID, &e.instance, &e.end, &e.weight, &e.storedAt,
	}
	for _, c := range columns {
		c.Reset()
	}
	e.resources = make(map[string]mapRow)
	for i := range w.fragments {
		if err := e.addFragment(&w.fragments[i], w.time); err != nil {
			return fmt.Errorf("trace %s: %w", w.fragments[i].Trace, err)
		}
	}
	return e.loader.load(batch, e.timestamp.Rows(), columns)
}

func (e *spanEncoder) addFragment(f *tracestore.Fragment, now time.Time) error {
	v := &e.view
	if err := v.Scan(f.Spans.Request, otlp.LevelFraming); err != nil {
		return err
	}
	begin, weight := f.Start(), max(f.Summary.Proto.GetAdjustedCount(), 1)
	var scope []byte
	var resolved *entity.Resolved
	for i := range v.Spans {
		s := &v.Spans[i]
		if i == 0 || s.Scope != v.Spans[i-1].Scope {
			scope, resolved = v.BytesOf(v.Scopes[s.Scope].Self), e.entities.Resolve(&v.Groups, s.Resource)
		}
		e.timestamp.Append(timestamp(uint64(model.EventTime(s.Start, s.End, begin))))
		e.trace.Append(f.Summary.Proto.GetTraceId())
		addHex(&e.span, s.ID[:])
		addSpanID(&e.parent, s.Parent)
		e.traceState.AppendBytes(v.BytesOf(s.TraceState))
		e.name.add(v.BytesOf(s.Name))
		e.kind.add([]byte(kindNames[model.ValidEnum(s.Kind, otlp.KindConsumer)]))
		e.service.add([]byte(resolved.Service.Name))
		e.addResource(s.Resource)
		e.scopeName.AppendBytes(bytesField(scope, scopeNameField))
		e.scopeVersion.AppendBytes(bytesField(scope, scopeVersionField))
		e.spanAttributes.add(v.SpanAttrs(s))
		e.duration.Append(model.SpanDuration(s.Start, s.End))
		e.status.add([]byte(statusNames[model.ValidEnum(s.Status, otlp.StatusError)]))
		e.statusMessage.Append(v.StatusMessage(s))
		e.addEvents(s)
		e.addLinks(s)
		e.tenant.add([]byte(f.Summary.Tenant))
		e.serviceID.add([]byte(resolved.ServiceID))
		e.instance.Append(spanclass.Instance(v, s, resolved.Instance))
		e.end.Append(s.End)
		e.weight.Append(weight)
		e.storedAt.Append(uint64(now.UnixNano()))
	}
	return nil
}

func (e *spanEncoder) addEvents(s *otlp.Span) {
	if s.Events > 0 {
		for event := range e.view.Events(s) {
			e.eventTime.Append(timestamp(event.Time))
			e.eventName.add(e.view.BytesOf(event.Name))
			e.eventAttributes.add(e.view.EventOrLinkAttrs(event))
		}
	}
	e.eventEnds.Append(uint64(e.eventTime.Rows()))
}

func (e *spanEncoder) addLinks(s *otlp.Span) {
	if s.Links > 0 {
		for link := range e.view.Links(s) {
			trace, span := e.view.LinkTarget(link)
			addHex(&e.linkTrace, trace[:])
			addSpanID(&e.linkSpan, span)
			e.linkState.AppendBytes(bytesField(e.view.BytesOf(link.Raw), linkTraceStateField))
			e.linkAttributes.add(e.view.EventOrLinkAttrs(link))
		}
	}
	e.linkEnds.Append(uint64(e.linkTrace.Rows()))
}

func (e *spanEncoder) addResource(i int32) {
	encoded := e.view.BytesOf(e.view.Resources[i].Self)
	if row, known := e.resources[string(encoded)]; known {
		e.resourceAttributes.repeat(row)
	} else {
		e.resources[string(encoded)] = e.resourceAttributes.add(e.view.ResourceAttrs(i))
	}
}

// timestamp limits Unix nanoseconds to the range of DateTime.
func timestamp(ns uint64) uint64 { return min(ns, math.MaxUint32*uint64(time.Second)) }

// addHex adds the hexadecimal form of an ID.
func addHex(c *chproto.ColStr, b []byte) {
	var text [32]byte
	c.AppendBytes(hex.AppendEncode(text[:0], b))
}

// addSpanID adds "" for an absent ID, as the exporter does.
func addSpanID(c *chproto.ColStr, s id.Span) {
	if s.IsZero() {
		c.Append("")
	} else {
		addHex(c, s[:])
	}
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
