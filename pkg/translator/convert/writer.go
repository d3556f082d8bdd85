package convert

import (
	"cmp"
	"maps"
	"slices"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// maxBufferBytes is the size of the buffered items at which a Writer flushes.
const maxBufferBytes = 32 << 20

// Writer groups items into OTLP export requests that each cover one second, so that sorting the
// requests restores the order of the items. It is not safe for concurrent use.
type Writer struct {
	// Sampling is the threshold at which the caller samples traces. It is recorded in the tracestate
	// of each span, so that request counts are extrapolated.
	Sampling threshold.Threshold

	emit        func(otlp.Signal, []byte) error
	batches     map[batchKey]map[origin][]byte
	bufferBytes int
	items       int
	first, last time.Time
	seenSpans   map[uint64]struct{}
	targets     map[targetKey]*target
}

type batchKey struct {
	signal     otlp.Signal
	unixSecond int64
}

// origin is an encoded resource and scope.
type origin struct{ resource, scope string }

func newOrigin(attributes []*commonv1.KeyValue, scope *commonv1.InstrumentationScope) (origin, error) {
	resourceBytes, err := proto.Marshal(&resourcev1.Resource{Attributes: attributes})
	if err != nil {
		return origin{}, err
	}

	scopeBytes, err := proto.Marshal(scope)
	return origin{resource: string(resourceBytes), scope: string(scopeBytes)}, err
}

// NewWriter returns a Writer that passes protobuf requests to emit. It does not validate their items.
func NewWriter(emit func(otlp.Signal, []byte) error) *Writer {
	return &Writer{
		emit:      emit,
		batches:   map[batchKey]map[origin][]byte{},
		seenSpans: map[uint64]struct{}{},
		targets:   map[targetKey]*target{},
	}
}

// Extent returns the times of the earliest and the latest item. Both are zero if no item has a time.
func (w *Writer) Extent() (first, last time.Time) { return w.first, w.last }

// extend adds the time of an item to the extent, unless it is the Unix epoch, which stands for a missing time.
func (w *Writer) extend(at time.Time) {
	if at.UnixNano() == 0 {
		return
	}

	if w.first.IsZero() || at.Before(w.first) {
		w.first = at
	}
	if at.After(w.last) {
		w.last = at
	}
}

// Items returns the number of items so far, including duplicate spans.
func (w *Writer) Items() int { return w.items }

// The requests of all signals have the same field numbers. A header is a resource or a scope, and its
// children are scopes or items.
const resourcesField, headerField, childrenField = 1, 1, 2

func (w *Writer) write(signal otlp.Signal, from origin, at time.Time, item proto.Message) error {
	encoded, err := proto.Marshal(item)
	if err != nil {
		return err
	}

	w.items++
	w.extend(at)

	key := batchKey{signal: signal, unixSecond: at.Unix()}
	batch := w.batches[key]
	if batch == nil {
		batch = map[origin][]byte{}
		w.batches[key] = batch
	}
	if batch[from] == nil {
		w.bufferBytes += len(from.resource) + len(from.scope)
	}

	batch[from] = appendField(batch[from], childrenField, encoded)
	w.bufferBytes += len(encoded)
	if w.bufferBytes < maxBufferBytes {
		return nil
	}
	return w.Flush()
}

// Flush emits the buffered items.
func (w *Writer) Flush() error {
	keys := slices.SortedFunc(maps.Keys(w.batches), func(a, b batchKey) int {
		return cmp.Or(cmp.Compare(a.unixSecond, b.unixSecond), cmp.Compare(a.signal, b.signal))
	})
	for _, key := range keys {
		if err := w.emit(key.signal, encodeRequest(w.batches[key])); err != nil {
			return err
		}
		delete(w.batches, key)
	}

	w.bufferBytes = 0
	return nil
}

func encodeRequest(batch map[origin][]byte) (request []byte) {
	origins := slices.SortedFunc(maps.Keys(batch), func(a, b origin) int {
		return cmp.Or(cmp.Compare(a.resource, b.resource), cmp.Compare(a.scope, b.scope))
	})
	for _, from := range origins {
		scope := appendField(nil, headerField, []byte(from.scope))
		scope = append(scope, batch[from]...)

		resource := appendField(nil, headerField, []byte(from.resource))
		resource = appendField(resource, childrenField, scope)

		request = appendField(request, resourcesField, resource)
	}
	return request
}

func appendField(dst []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, number, protowire.BytesType), value)
}

func stringValue(s string) *commonv1.AnyValue {
	return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: s}}
}
