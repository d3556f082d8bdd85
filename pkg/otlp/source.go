package otlp

import (
	"bytes"
	"math/bits"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Source holds the identity and item statistics of one resource in a request.
type Source struct {
	// The service.name and telemetry.sdk.* attributes, or nil if absent or not strings. They alias
	// Request.Bytes unless they needed UTF-8 repair.
	Service, SDKLanguage, SDKName, SDKVersion []byte
	// Items is the total number of items, including the Rejected ones.
	Items, Rejected int
	// Bytes is the received size of the resource group, including its tag.
	Bytes int
	// Violation is that of the first rejected item; see Request.SourceRejections.
	Violation Violation
	// Timestamped counts accepted items with a timestamp: the end time of a span, the time or
	// observed time of a log record, or the time of a data point.
	Timestamped int
	// Earliest and Latest bound those timestamps, in Unix nanoseconds. They are 0 if there are
	// none.
	Earliest, Latest uint64
	// InvalidTimes counts items that have no timestamp or end before they start, and spans without
	// a start time.
	InvalidTimes int
	// Sequences are the sequence ranges added by the Triflow SDK span processor.
	Sequences []Sequence

	start           int    // offset in Request.Bytes
	sumHigh, sumLow uint64 // 128-bit sum of the timestamps
	numSequences    int    // length of Sequences, which is set after the scan
}

// Sequence is the range of span sequence numbers covered by a batch.
type Sequence struct {
	// Stream is the stream ID. It aliases Request.Bytes.
	Stream []byte
	// First is the first sequence number and Count the length of the range. Both are at least 1.
	First, Count uint64
}

// Sources returns one Source per resource, in request order. The result is valid until the next
// Scan.
func (r *Request) Sources() []Source { return r.sources }

// Resources resets g to the resources of the request, in the order of Sources. The result supports
// only ResourceAttrs, whose strings may be invalid UTF-8.
func (r *Request) Resources(g *Groups) {
	*g = Groups{Bytes: r.Bytes, Resources: g.Resources[:0]}
	for groups := (wire.Cursor{Buf: r.Bytes, End: len(r.Bytes)}); groups.Next(); {
		if groups.Num != 1 || groups.Type != wire.Bytes {
			continue
		}
		var resource Group
		for c := wire.NewCursor(r.Bytes, groups.Range()); c.Next(); {
			if c.Num == 1 && c.Type == wire.Bytes {
				resource.Self = c.Range()
			}
		}

		g.Resources = append(g.Resources, resource)
	}
}

// MeanTime returns the mean timestamp in Unix nanoseconds, or 0 if there is none.
func (s *Source) MeanTime() uint64 {
	if s.Timestamped == 0 {
		return 0
	}

	mean, _ := bits.Div64(s.sumHigh, s.sumLow, uint64(s.Timestamped))
	return mean
}

func (r *Request) openSource(start int) {
	r.sources = append(r.sources, Source{start: start})
	r.source = &r.sources[len(r.sources)-1]
}

// finishSources assigns rejections and sequences to their sources once the slices have stopped
// growing.
func (r *Request) finishSources() {
	for i := range r.edits {
		e := &r.edits[i]
		r.Rejected += int(e.items)
		if e.violation == 0 {
			continue
		}

		s := &r.sources[e.source]
		s.Rejected += int(e.items)
		if s.Violation == 0 {
			s.Violation = e.violation
		}
	}

	from := 0
	for i := range r.sources {
		s := &r.sources[i]
		s.Sequences = r.sequences[from : from+s.numSequences : from+s.numSequences]
		from += s.numSequences
	}
}

func (s *Source) recordTimes(id schema.MessageID, t times) {
	lacksStart := id == schema.Span && t.start == 0
	if t.invalid() || lacksStart {
		s.InvalidTimes++
	}

	if t.end == 0 {
		return
	}

	if s.Timestamped++; s.Timestamped == 1 || t.end < s.Earliest {
		s.Earliest = t.end
	}

	s.Latest = max(s.Latest, t.end)
	low, carry := bits.Add64(s.sumLow, t.end, 0)
	s.sumLow, s.sumHigh = low, s.sumHigh+carry
}

// fastResource reads the identity from the Resource at rng. It returns true if the resource is
// valid and needs no repair, and false if validate must decide.
func (s *Source) fastResource(b []byte, rng Range) bool {
	elements, valid := 0, true
	c := wire.NewCursor(b, rng)
	for c.Next() {
		switch uint64(c.Num)<<3 | uint64(c.Type) {
		case 1<<3 | wire.Bytes: // attributes
			kv := c.Value()
			s.identify(kv)
			elements++
			valid = valid && validKeyValue(kv)
		case 2<<3 | wire.Varint: // dropped_attributes_count
		default:
			valid = false
		}
	}
	return valid && c.Status == wire.OK && elements <= MaxElements
}

// identify records an identifying attribute. The first of duplicate keys wins.
func (s *Source) identify(kv []byte) {
	if len(kv) < 2 {
		return
	}

	startsWithKey := kv[0] == 1<<3|wire.Bytes
	if startsWithKey && !isIdentityKeyLen(int(kv[1])) {
		return
	}

	key, text := splitStringAttr(kv)
	if into := s.field(key); into != nil && *into == nil && len(text) > 0 {
		*into = toValidUTF8(text)
	}
}

// splitStringAttr returns the key and string value of a KeyValue. The value is nil for other types.
func splitStringAttr(kv []byte) (key, text []byte) {
	// Fast path: a short key followed by a short string.
	keyEnd := 2 + int(kv[1])
	hasShortKey := kv[0] == 1<<3|wire.Bytes && keyEnd < 0x82
	if rest := len(kv) - keyEnd; hasShortKey && rest >= 4 && rest < 0x82 {
		value := kv[keyEnd:]
		endsWithValue := value[0] == 2<<3|wire.Bytes && int(value[1]) == rest-2
		isString := value[2] == uint8(ValueString)<<3|wire.Bytes && int(value[3]) == rest-4
		if endsWithValue && isString {
			return kv[2:keyEnd], value[4:]
		}
	}

	key, v := splitKeyValue(kv)
	if k, _, b := v.decode(); k == ValueString {
		text = b
	}

	return key, text
}

// isIdentityKeyLen reports whether any identifying key is n bytes long. This rules out most
// attributes without decoding them.
func isIdentityKeyLen(n int) bool {
	isSDKKeyLen := n == len("telemetry.sdk.name") || n == len("telemetry.sdk.version") || n == len("telemetry.sdk.language")
	return n == len("service.name") || isSDKKeyLen
}

func (s *Source) field(key []byte) *[]byte {
	switch string(key) {
	case "service.name":
		return &s.Service
	case "telemetry.sdk.language":
		return &s.SDKLanguage
	case "telemetry.sdk.name":
		return &s.SDKName
	case "telemetry.sdk.version":
		return &s.SDKVersion
	}
	return nil
}

// recordSequence reads the SDK's sequence attributes from the first span of a scope.
func (r *Request) recordSequence(span []byte) {
	const prefix = "triflow.sequence."
	var found Sequence
	for c := (wire.Cursor{Buf: span, End: len(span)}); c.Next(); {
		if c.Num != 9 || c.Type != wire.Bytes {
			continue
		}

		kv := c.Value()
		if len(kv) < 2+len(prefix) {
			continue
		}

		startsWithKey := kv[0] == 1<<3|wire.Bytes
		isSequenceKeyLen := kv[1] == 22 || kv[1] == 23
		if startsWithKey && !isSequenceKeyLen {
			continue
		}

		key, v := splitKeyValue(kv)
		name, ok := bytes.CutPrefix(key, []byte(prefix))
		if !ok {
			continue
		}

		switch k, n, text := v.decode(); {
		case k == ValueString && string(name) == "stream":
			found.Stream = text
		case k == ValueInt && string(name) == "first":
			found.First = n
		case k == ValueInt && string(name) == "count":
			found.Count = n
		}
	}

	validStream := len(found.Stream) > 0 && utf8.Valid(found.Stream)
	validRange := int64(found.First) >= 1 && int64(found.Count) >= 1
	if !validStream || !validRange {
		return
	}

	r.sequences = append(r.sequences, found)
	r.source.numSequences++
}
