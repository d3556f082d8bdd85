package degrade

import (
	"slices"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

const sizeSuffix = ".size"

// degradedSpan embeds ReadOnlySpan because that interface has an unexported method.
type degradedSpan struct {
	sdktrace.ReadOnlySpan
	attributes                  []attribute.KeyValue
	events                      []sdktrace.Event
	links                       []sdktrace.Link
	droppedEvents, droppedLinks int
}

func (d degradedSpan) Attributes() []attribute.KeyValue { return d.attributes }
func (d degradedSpan) Events() []sdktrace.Event         { return d.events }
func (d degradedSpan) Links() []sdktrace.Link           { return d.links }
func (d degradedSpan) DroppedEvents() int               { return d.droppedEvents }
func (d degradedSpan) DroppedLinks() int                { return d.droppedLinks }

func (e *Exporter) degrade(s sdktrace.ReadOnlySpan, flags Flags) degradedSpan {
	d := degradedSpan{s, s.Attributes(), s.Events(), s.Links(), s.DroppedEvents(), s.DroppedLinks()}
	if flags&Events != 0 {
		d.droppedEvents += len(d.events)
		d.events = nil
	}
	if flags&Links != 0 {
		d.droppedLinks += len(d.links)
		d.links = nil
	}
	if flags&Values != 0 {
		d.attributes = e.replaceValues(d.attributes)
		d.events = e.replaceEventValues(d.events)
	}
	return d
}

// replaceValues replaces selected values with their sizes, copying the slice if needed. An existing
// size attribute wins, because it may describe the value before truncation.
func (e *Exporter) replaceValues(attributes []attribute.KeyValue) []attribute.KeyValue {
	if !slices.ContainsFunc(attributes, e.shouldReplace) {
		return attributes
	}

	reduced := make([]attribute.KeyValue, 0, len(attributes))
	for _, a := range attributes {
		if !e.shouldReplace(a) {
			reduced = append(reduced, a)
			continue
		}

		key := a.Key + sizeSuffix
		if !slices.ContainsFunc(attributes, func(b attribute.KeyValue) bool { return b.Key == key }) {
			reduced = append(reduced, key.Int(size(a.Value)))
		}
	}
	return reduced
}

func (e *Exporter) replaceEventValues(events []sdktrace.Event) []sdktrace.Event {
	events = slices.Clone(events)
	for i := range events {
		events[i].Attributes = e.replaceValues(events[i].Attributes)
	}
	return events
}

func (e *Exporter) shouldReplace(a attribute.KeyValue) bool {
	if e.keys[a.Key] {
		return true
	}
	return a.Value.Type() == attribute.STRING && len(a.Value.AsString()) > e.maxString
}

// size returns the length in bytes of v, or of its text form for other types.
func size(v attribute.Value) int {
	switch v.Type() {
	case attribute.STRING:
		return len(v.AsString())
	case attribute.BYTESLICE:
		return len(v.AsByteSlice())
	default:
		return len(v.String())
	}
}
