package filter

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// column collects the values of one field.
type column struct {
	id        uint32
	locations location
	// dictionary holds the distinct encoded values, each with its length, until isSketch is set.
	dictionary []byte
	isSketch   bool
	sketch     sketch
}

func (c *column) add(v otlp.Value) {
	if c.isSketch {
		c.sketch.add(v)
		return
	}

	encoded := v.Encoded()
	for r := (codec.Reader{Buf: c.dictionary}); len(r.Buf) > 0; {
		if bytes.Equal(r.Bytes(), encoded) {
			return
		}
	}

	if len(c.dictionary)+len(encoded) < maxDictionaryBytes {
		c.dictionary = codec.AppendBytes(c.dictionary, encoded)
		return
	}

	c.convertToSketch()
	c.sketch.add(v)
}

func (c *column) convertToSketch() {
	c.isSketch = true
	c.sketch.reset()

	for r := (codec.Reader{Buf: c.dictionary}); len(r.Buf) > 0; {
		c.sketch.add(otlp.ValueOf(r.Bytes()))
	}
}

// appendTo appends the form and content of c. It reduces the dictionary or trigram filter to maxBytes,
// after which no values may be added. It subtracts the size of the digit filter from digitBytes, and omits a larger one.
func (c *column) appendTo(dst []byte, maxBytes int, digitBytes *int) []byte {
	if !c.isSketch {
		if len(c.dictionary) <= maxBytes {
			return append(append(dst, formDictionary), c.dictionary...)
		}

		c.convertToSketch()
	}

	c.sketch.trigrams = c.sketch.trigrams.shrink(maxBytes)

	if c.sketch.kinds&hasString != 0 {
		c.sketch.digits = c.sketch.digits.shrink(*digitBytes)
		*digitBytes -= len(c.sketch.digits)
	}

	return c.sketch.appendTo(append(dst, formSketch))
}

// StatisticsBuilder computes Statistics. It retains at most about 1 MiB, and no reference to its
// input. It is not safe for concurrent use.
type StatisticsBuilder struct {
	columns      []column
	indexes      map[uint32]int // of columns, by ID
	omitsColumns bool
	common       commonValues

	rootServices, rootNames rootColumn

	// recent is a direct-mapped cache of the hashes of attributes and resources, most of which repeat.
	// The seed is secret, so that no input can be crafted to collide.
	recent [4096]uint64
	seed   maphash.Seed

	onAttribute func(key []byte, v otlp.Value)
	buf         []byte
	attributes  [64]pairHash // backs the hashes of a span, unless it has more
}

// NewStatisticsBuilder returns an empty builder. It calls onAttribute at least once with each distinct
// attribute that is added after a Reset, so that an index needs no second pass over the spans.
func NewStatisticsBuilder(onAttribute func(key []byte, v otlp.Value)) *StatisticsBuilder {
	return &StatisticsBuilder{onAttribute: onAttribute, indexes: make(map[uint32]int), seed: maphash.MakeSeed()}
}

// Reset discards the added spans.
func (b *StatisticsBuilder) Reset() {
	b.columns = b.columns[:0]
	b.omitsColumns = false
	b.common.reset()
	b.rootServices.reset()
	b.rootNames.reset()
	clear(b.indexes)
	clear(b.recent[:])
}

// AddSpans adds all spans of t. service returns the value of the Service intrinsic for a resource. It
// must depend only on the resource and its first scope.
func (b *StatisticsBuilder) AddSpans(t *otlp.Traces, service func(resource int32) string) {
	b.addGroup(&spanGroup{Traces: t, service: service})
}

// AddTrace is like AddSpans for all spans of one trace; see Statistics.EveryTraceMatches and MayMatchRoot.
func (b *StatisticsBuilder) AddTrace(t *otlp.Traces, service func(resource int32) string) {
	b.addGroup(&spanGroup{Traces: t, service: service, isTrace: true})
	b.addRoot(t, service)
}

func (b *StatisticsBuilder) addGroup(g *spanGroup) {
	t := g.Traces

	if !b.common.isSeeded {
		b.common.seed(g, b.seed)
	}

	for i := range int32(len(t.Scopes)) {
		scope := &t.Scopes[i]
		isFirstOfResource := i == 0 || t.Scopes[i-1].Parent != scope.Parent

		if isFirstOfResource {
			if b.isRepeated(tagResource, t.BytesOf(t.Resources[scope.Parent].Self), t.BytesOf(scope.Self)) {
				continue
			}

			b.addIntrinsic(Service, []byte(g.service(scope.Parent)))

			for key, v := range t.ResourceAttrs(scope.Parent) {
				b.addAttribute(onResource, key, v)
			}
		}

		for key, v := range t.ScopeAttrs(i) {
			b.addAttribute(onResource, key, v)
		}
	}

	for i := range t.Spans {
		s := &t.Spans[i]
		b.addSpan(t, s)

		if i == 0 || t.Spans[i-1].Resource != s.Resource {
			isNew := !b.isRepeated(tagResourceOfSpan, t.BytesOf(t.Resources[s.Resource].Self), nil)
			g.hasNewResource = g.hasNewResource || isNew
		}
	}

	b.common.endGroup(g)
}

func (b *StatisticsBuilder) addSpan(t *otlp.Traces, s *otlp.Span) {
	b.addIntrinsic(Name, t.BytesOf(s.Name))
	b.addIntrinsic(StatusMessage, t.StatusMessageBytes(s))

	attributes := b.attributes[:0]
	for key, v := range t.SpanAttrs(s) {
		attributes = append(attributes, b.addAttribute(onSpan, key, v))
	}

	b.common.addSpan(attributes)

	if s.Events > 0 {
		for event := range t.Events(s) {
			b.addIntrinsic(EventName, t.BytesOf(event.Name))
			b.addEventOrLink(t, event)
		}
	}

	if s.Links > 0 {
		for link := range t.Links(s) {
			b.addEventOrLink(t, link)
		}
	}
}

func (b *StatisticsBuilder) addEventOrLink(t *otlp.Traces, e otlp.EventOrLink) {
	for key, v := range t.EventOrLinkAttrs(e) {
		b.addAttribute(onEvent, key, v)
	}
}

// maxIdleBufferBytes is the largest buffer that a builder keeps.
const maxIdleBufferBytes = 16 << 10

// addIntrinsic adds a string as if it were an attribute with the name of the intrinsic.
func (b *StatisticsBuilder) addIntrinsic(i Intrinsic, text []byte) {
	const stringValueTag = byte(otlp.ValueString)<<3 | codec.WireBytes

	if b.isRepeated(tagIntrinsic, []byte(i), text) {
		return
	}

	b.buf = codec.AppendBytes(append(b.buf[:0], stringValueTag), text)
	b.addValue(onIntrinsic, []byte(i), otlp.ValueOf(b.buf))

	if cap(b.buf) > maxIdleBufferBytes {
		b.buf = nil
	}
}

// addAttribute returns the hash of the key and the value.
func (b *StatisticsBuilder) addAttribute(at location, key []byte, v otlp.Value) pairHash {
	hash := hashPair(b.seed, key, v.Encoded())
	if b.isRepeatedHash(tagAttribute+uint64(at), hash) {
		return hash
	}

	b.onAttribute(key, v)
	b.addValue(at, key, v)

	if kind := v.Kind(); kind == otlp.ValueMap || kind == otlp.ValueArray {
		Nested(key, v, func(path []byte, v otlp.Value) { b.addValue(at, path, v) })
	}

	return hash
}

// Tags distinguish the pairs that are passed to isRepeated.
const (
	tagResource uint64 = iota
	tagResourceOfSpan
	tagIntrinsic
	tagAttribute // plus the location
)

// isRepeated records a pair of strings, and reports whether it was recorded recently.
func (b *StatisticsBuilder) isRepeated(tag uint64, first, second []byte) bool {
	return b.isRepeatedHash(tag, hashPair(b.seed, first, second))
}

// pairHash has the hashes of two strings.
type pairHash struct{ first, second uint64 }

func hashPair(seed maphash.Seed, first, second []byte) pairHash {
	return pairHash{first: maphash.Bytes(seed, first), second: maphash.Bytes(seed, second)}
}

func (b *StatisticsBuilder) isRepeatedHash(tag uint64, pair pairHash) bool {
	hash := 0x9e3779b97f4a7c15*(pair.first+tag) + pair.second
	slot := &b.recent[hash%uint64(len(b.recent))]
	isRepeated := *slot == hash
	*slot = hash
	return isRepeated
}

func (b *StatisticsBuilder) addValue(at location, key []byte, v otlp.Value) {
	id := columnID(key)
	i, ok := b.indexes[id]
	if !ok {
		if i = len(b.columns); i == maxColumns {
			b.omitsColumns = true
			return
		}

		// Reuse the buffers of an earlier column.
		b.columns = slices.Grow(b.columns, 1)[:i+1]
		old := &b.columns[i]
		b.columns[i] = column{id: id, dictionary: old.dictionary[:0], sketch: old.sketch}
		b.indexes[id] = i
	}

	b.columns[i].locations |= at
	b.columns[i].add(v)
}

// AppendTo appends the Statistics of the added spans to dst. Call Reset before adding more spans.
func (b *StatisticsBuilder) AppendTo(dst []byte) []byte {
	start := len(dst)
	for maxBytes := maxTrigramFilterBytes; ; maxBytes /= 2 {
		dst = append(dst[:start], statisticsVersion)
		dst = codec.AppendBool(dst, b.omitsColumns)

		digitBytes := maxTotalDigitBytes

		for i := range b.columns {
			b.buf = b.columns[i].appendTo(b.buf[:0], maxBytes, &digitBytes)
			dst = binary.LittleEndian.AppendUint32(dst, b.columns[i].id)
			dst = codec.AppendBytes(dst, b.buf)
		}

		withoutDigits := len(dst) - start - (maxTotalDigitBytes - digitBytes)
		if withoutDigits <= targetStatisticsBytes || maxBytes == minColumnBytes {
			dst = b.rootServices.appendTo(dst, RootService)
			dst = b.rootNames.appendTo(dst, RootName)

			return b.appendCommonColumn(dst)
		}
	}
}

func (b *StatisticsBuilder) appendCommonColumn(dst []byte) []byte {
	b.buf = binary.AppendUvarint(append(b.buf[:0], formCommon), uint64(len(b.columns)))
	for i := range b.columns {
		b.buf = append(b.buf, byte(b.columns[i].locations))
	}

	b.buf = b.common.appendTo(b.buf)
	dst = binary.LittleEndian.AppendUint32(dst, columnID([]byte(commonColumnName)))

	return codec.AppendBytes(dst, b.buf)
}
