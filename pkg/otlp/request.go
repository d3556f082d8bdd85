package otlp

import (
	"math"
	"time"
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Signal is a kind of telemetry.
type Signal uint8

// The stable OTLP signals.
const (
	SignalTraces Signal = iota
	SignalLogs
	SignalMetrics
)

// String returns the name used in URL paths and metrics.
func (s Signal) String() string { return [...]string{"traces", "logs", "metrics"}[s] }

// root returns the type of the signal's export request.
func (s Signal) root() schema.MessageID {
	return [...]schema.MessageID{schema.TracesRequest, schema.LogsRequest, schema.MetricsRequest}[s]
}

// Request validates an incoming export request of any signal. The zero value is ready to use, and
// buffers are reused across scans. It is not safe for concurrent use.
type Request struct {
	// ReceiveTime, if set before Scan, rejects data points more than eventtime.MaxSkew after it.
	ReceiveTime time.Time
	// Signal and Bytes are the arguments of the last Scan.
	Signal Signal
	Bytes  []byte
	// Items is the total number of spans, log records or data points, including the Rejected ones.
	Items, Rejected int

	edits     []edit
	sanitizer *sanitizer // nil until the edits are applied
	itemErrs  []ItemError
	sources   []Source
	sequences []Sequence
	source    *Source // being scanned
	// monotonicDelta is set if the container being scanned is a monotonic sum of deltas.
	monotonicDelta bool
}

// ItemError describes an item that could not be transcoded. The transcoded request contains a
// possibly incomplete placeholder for it.
type ItemError struct {
	// Item is the index of the item within the request.
	Item int
	// Path locates the invalid field, using protobuf field names, and Text describes the problem.
	Path, Text string
	Violation  Violation
}

// Scan validates all of b and records the rejections and repairs for Sanitized. itemErrs lists, in
// order, items already known to be invalid. b must not change while r is in use. Scan returns a
// *MalformedError if b is not valid protobuf or exceeds MaxViolations or MaxSources.
func (r *Request) Scan(s Signal, b []byte, itemErrs []ItemError) error {
	*r = Request{ReceiveTime: r.ReceiveTime, Signal: s, Bytes: b, edits: r.edits[:0], itemErrs: itemErrs, sources: r.sources[:0], sequences: r.sequences[:0]}
	if len(b) > math.MaxInt32 {
		return malformed(b, s.root(), 0, wire.TooLarge)
	}

	at, status := r.walk(s.root(), Range{Len: uint32(len(b))}, 0)
	if status != wire.OK {
		return malformed(b, s.root(), at, status)
	}
	r.finishSources()
	return nil
}

// walk validates the container at rng, whose tag is at start.
func (r *Request) walk(id schema.MessageID, rng Range, start int) (int, wire.Status) {
	m := &schema.Messages[id]
	if m.Role == schema.RoleSource {
		if len(r.sources) == MaxSources {
			return start, wire.TooManySources
		}
		r.openSource(start)
		r.source.Bytes = int(rng.Off+rng.Len) - start
	}

	r.monotonicDelta = id == schema.Sum && isMonotonicDelta(r.Bytes, rng)
	items, edits := r.Items, len(r.edits)
	found := edit{start: uint32(start), end: rng.Off + rng.Len}
	seen, first := uint32(0), true
	c := wire.NewCursor(r.Bytes, rng)
	for c.Next() {
		f := m.Field(c.Num)
		if f == nil || f.Kind.WireType() != c.Type {
			continue
		}
		if f.Kind == schema.KindMessage && !f.Repeated {
			switch {
			case seen&(1<<c.Num) != 0:
				return c.Start, wire.DuplicateField
			case seen&id.Oneof() != 0: // protobuf would keep only the last one and lose accepted items
				return c.Start, wire.MultipleDataTypes
			}

			seen |= 1 << c.Num
		}

		at, status := c.Start, wire.OK
		switch {
		case f.Kind == schema.KindString:
			if !utf8.Valid(c.Value()) {
				status = r.addEdit(edit{start: uint32(c.Start), end: uint32(c.Pos)})
			}
		case f.Kind != schema.KindMessage:
		case schema.Messages[f.Message].Role == schema.RoleItem:
			at, status = r.item(f.Message, c.Range(), c.Start)
			if first && f.Message == schema.Span {
				r.recordSequence(c.Value())
			}

			first = false
		case schema.Messages[f.Message].Role != schema.RolePart:
			at, status = r.walk(f.Message, c.Range(), c.Start)
		default:
			at, status = r.headerField(f.Message, &c, &found)
		}
		if status != wire.OK {
			return at, status
		}
	}
	if c.Status == wire.OK && found.violation != 0 {
		found.items = uint32(r.Items - items)
		r.edits = r.edits[:edits]
		return start, r.addEdit(found)
	}
	return c.Start, c.Status
}

// headerField validates the resource, scope or metadata at c. A violation rejects the enclosing
// container.
func (r *Request) headerField(id schema.MessageID, c *wire.Cursor, parent *edit) (int, wire.Status) {
	if id == schema.Resource && r.source.fastResource(r.Bytes, c.Range()) {
		return 0, wire.OK
	}

	result := validate(r.Bytes, id, c.Range(), 0)
	switch {
	case result.status != wire.OK:
		return result.at, result.status
	case result.violation != 0:
		if parent.violation == 0 {
			parent.violation, parent.at = result.violation, uint32(max(result.at, c.Start))
		}
	case result.repairs != 0:
		return c.Start, r.addEdit(edit{start: uint32(c.Start), end: uint32(c.Pos)})
	}
	return 0, wire.OK
}

// item validates the item at rng, whose tag is at start.
func (r *Request) item(id schema.MessageID, rng Range, start int) (int, wire.Status) {
	ordinal := r.Items
	r.Items++
	r.source.Items++
	hasError := len(r.itemErrs) > 0 && r.itemErrs[0].Item == ordinal
	if id == schema.Span && !hasError {
		if t, ok := fastSpan(r.Bytes[rng.Off : rng.Off+rng.Len]); ok {
			r.source.recordTimes(schema.Span, t)
			return 0, wire.OK
		}
	}

	found := edit{start: uint32(start), end: rng.Off + rng.Len, at: uint32(start), items: 1}
	if hasError {
		found.itemErr, found.violation = &r.itemErrs[0], r.itemErrs[0].Violation
		r.itemErrs = r.itemErrs[1:]
		return start, r.addEdit(found)
	}

	result := validateItem(r.Bytes, id, rng)
	if result.status != wire.OK {
		return result.at, result.status
	}
	if result.violation != 0 {
		found.violation, found.at = result.violation, uint32(max(result.at, start))
		return start, r.addEdit(found)
	}
	if r.Signal == SignalMetrics && !r.ReceiveTime.IsZero() && result.times.end > uint64(r.ReceiveTime.UnixNano()+int64(eventtime.MaxSkew)) {
		found.violation = ViolationFuture
		return start, r.addEdit(found)
	}
	if r.monotonicDelta {
		if at := negativeValueAt(r.Bytes, rng); at != 0 {
			found.violation, found.at = ViolationNegativeDelta, uint32(at)
			return start, r.addEdit(found)
		}
	}
	r.source.recordTimes(id, result.timestamps())
	if result.repairs != 0 {
		found.items = 0
		return start, r.addEdit(found)
	}
	return 0, wire.OK
}
