package record

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
)

// Field numbers of KeyValue, AnyValue, ArrayValue and KeyValueList.
const (
	PairKey   protowire.Number = 1
	PairValue protowire.Number = 2

	ValueString protowire.Number = 1
	ValueBool   protowire.Number = 2
	ValueInt    protowire.Number = 3
	ValueDouble protowire.Number = 4
	ValueArray  protowire.Number = 5
	ValueMap    protowire.Number = 6
	ValueBytes  protowire.Number = 7

	ListElement protowire.Number = 1
)

// Metric types, as the numbers of the Metric data fields.
const (
	Gauge                protowire.Number = 5
	Sum                  protowire.Number = 7
	Histogram            protowire.Number = 9
	ExponentialHistogram protowire.Number = 10
	Summary              protowire.Number = 11
)

// Field numbers of a span's submessages and dropped counts.
const (
	SpanEvents        protowire.Number = 11
	SpanDroppedEvents protowire.Number = 12
	SpanLinks         protowire.Number = 13
	SpanDroppedLinks  protowire.Number = 14
	SpanStatus        protowire.Number = 15
)

// Shape lists the fields of a message that hold user data. 0 means no such field.
type Shape struct {
	// Attributes is the KeyValue list and Dropped its dropped count.
	Attributes, Dropped protowire.Number
	// Body is an AnyValue.
	Body protowire.Number
	// Text and Name are free-text strings.
	Text, Name protowire.Number
	// Parts are the submessages that also hold user data.
	Parts []Part
}

// Part is a submessage field.
type Part struct {
	Num   protowire.Number
	Shape *Shape
}

// Part returns the shape of submessage field num, or nil.
func (s *Shape) Part(num protowire.Number) *Shape {
	for i := range s.Parts {
		if s.Parts[i].Num == num {
			return s.Parts[i].Shape
		}
	}
	return nil
}

// These shapes are read-only. Tests compare them with the OTLP descriptors.
var (
	exemplar = &Shape{Attributes: 7}

	resource  = &Shape{Attributes: 1, Dropped: 2}
	scope     = &Shape{Attributes: 3, Dropped: 4}
	metric    = &Shape{Attributes: 12}
	span      = &Shape{Attributes: 9, Dropped: 10, Name: 5, Parts: []Part{{SpanEvents, event}, {SpanLinks, link}, {SpanStatus, status}}}
	event     = &Shape{Attributes: 3, Dropped: 4, Name: 2}
	link      = &Shape{Attributes: 4, Dropped: 5}
	status    = &Shape{Text: 2}
	logRecord = &Shape{Attributes: 6, Dropped: 7, Body: 5, Name: 12}

	numberPoint      = &Shape{Attributes: 7, Parts: []Part{{5, exemplar}}}
	histogramPoint   = &Shape{Attributes: 9, Parts: []Part{{8, exemplar}}}
	exponentialPoint = &Shape{Attributes: 1, Parts: []Part{{11, exemplar}}}
	summaryPoint     = &Shape{Attributes: 7}
)

// GroupShape returns the shape of Group.Self, or of Group.Rest for a metric.
func GroupShape(level int) *Shape { return [...]*Shape{resource, scope, metric}[level] }

// PointShape returns the shape of a metric type's points, or nil if kind is not a metric type.
func PointShape(kind protowire.Number) *Shape {
	switch kind {
	case Gauge, Sum:
		return numberPoint
	case Histogram:
		return histogramPoint
	case ExponentialHistogram:
		return exponentialPoint
	case Summary:
		return summaryPoint
	}
	return nil
}

// Shape returns the shape of an item.
func (b *Batch) Shape(it Item) *Shape {
	switch b.Signal {
	case otlp.SignalTraces:
		return span
	case otlp.SignalLogs:
		return logRecord
	}
	return PointShape(b.Kind(it))
}

// Pair returns the key and encoded AnyValue of a KeyValue. The value is nil if absent.
func Pair(kv []byte) (key, value []byte) {
	for c := NewCursor(kv); c.Next(); {
		switch {
		case c.Is(PairKey):
			key = c.Value
		case c.Is(PairValue):
			value = c.Value
		}
	}
	return key, value
}

// AppendPair appends the content of a KeyValue.
func AppendPair(dst []byte, key string, value []byte) []byte {
	dst = protowire.AppendTag(dst, PairKey, protowire.BytesType)
	return AppendBytes(protowire.AppendString(dst, key), PairValue, value)
}

// Rename returns a copy of a KeyValue with a new key.
func Rename(kv []byte, key string) []byte {
	s := Splice{Message: kv}
	for c := NewCursor(kv); c.Next(); {
		if c.Is(PairKey) {
			s.Remove(&c.Field)
		}
	}
	return AppendBytes(s.End(), PairKey, []byte(key))
}
