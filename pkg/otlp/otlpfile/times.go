package otlpfile

import (
	"cmp"
	"encoding/hex"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
)

// FirstUnixNano returns the time of the first item that has one, or 0. For a span it is the start.
func (r Request) FirstUnixNano() uint64 {
	for at := range r.times() {
		return at
	}

	return 0
}

// Extent returns the earliest and the latest time of the items in Unix nanoseconds. Both are 0 if no item has one.
func (r Request) Extent() (first, last uint64) {
	for at := range r.times() {
		first = min(cmp.Or(first, at), at)
		last = max(last, at)
	}

	return first, last
}

// UntimedSpans returns the number of spans that lack a start or an end, or end before their start,
// and the hex ID of the first.
func (r Request) UntimedSpans() (count int, firstID string) {
	if r.Signal != otlp.SignalTraces {
		return 0, ""
	}

	for span := range items(r.Body) {
		if start := fixed64(span, spanStartField); start != 0 && fixed64(span, spanEndField) >= start {
			continue
		}

		count++

		for id := range fields(span, spanIDField, protowire.BytesType) {
			firstID = cmp.Or(firstID, hex.EncodeToString(id))
		}
	}

	return count, firstID
}

// times yields the times other than 0 of the spans, log records or metric points.
func (r Request) times() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		proceed := func(at uint64) bool { return at == 0 || yield(at) }

		for item := range items(r.Body) {
			var ok bool

			switch r.Signal {
			case otlp.SignalTraces:
				ok = proceed(fixed64(item, spanStartField))
			case otlp.SignalLogs:
				ok = proceed(cmp.Or(fixed64(item, logTimeField), fixed64(item, logObservedTimeField)))
			case otlp.SignalMetrics:
				ok = visitPointTimes(item, proceed)
			}

			if !ok {
				return
			}
		}
	}
}

// visitPointTimes passes the time of each point of a metric to visit. It returns false as soon as visit does.
func visitPointTimes(metric []byte, visit func(uint64) bool) bool {
	for dataField := protowire.Number(gaugeField); dataField <= summaryField; dataField++ {
		for data := range fields(metric, dataField, protowire.BytesType) {
			for point := range fields(data, pointsField, protowire.BytesType) {
				if !visit(fixed64(point, pointTimeField)) {
					return false
				}
			}
		}
	}

	return true
}
