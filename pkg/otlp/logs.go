package otlp

import (
	"iter"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// LogRecord is a view of one log record.
type LogRecord struct {
	// Trace and Span are zero if the record has no trace context.
	Trace id.Trace
	Span  id.Span
	// Time and Observed are in Unix nanoseconds, or 0 if unset.
	Time, Observed uint64
	// Body is an AnyValue; see Logs.Body.
	Body Range
	// SeverityText and EventName locate strings.
	SeverityText, EventName Range
	// Raw is the LogRecord message, without its tag and length.
	Raw Range
	// Flags are the W3C trace flags in the low 8 bits.
	Flags uint32
	// Resource and Scope are indexes into the Logs that this view belongs to.
	Resource, Scope int32
	// Attrs counts the attributes.
	Attrs uint32
	// Severity is the OTLP SeverityNumber (1 to 24), or 0 if unset or above 255.
	Severity uint8
	// Violation is the first violation found, or zero.
	Violation Violation
}

// Logs is a view of an ExportLogsServiceRequest or the wire-compatible LogsData. The zero value is
// ready to use. Concurrent reads are safe, but Scan requires exclusive access.
type Logs struct {
	Groups
	// Records has every log record, in order.
	Records []LogRecord
}

// Scan indexes b, which must not change while l is in use. The error is a *MalformedError.
func (l *Logs) Scan(b []byte, level Level) error {
	l.Records = l.Records[:0]
	return l.scan(schema.LogsRequest, b, level, l)
}

func (l *Logs) add(scope int32, rng Range) (int, wire.Status) {
	l.Records = append(l.Records, LogRecord{Raw: rng, Resource: int32(len(l.Resources)) - 1, Scope: scope})
	return l.Records[len(l.Records)-1].scan(l.Bytes, l.level)
}

func (l *Logs) count() int { return len(l.Records) }

func (l *Logs) invalidate(from int, f Violation) {
	for i := from; i < len(l.Records); i++ {
		l.Records[i].Violation = worse(l.Records[i].Violation, f)
	}
}

// Body returns the body of r.
func (l *Logs) Body(r *LogRecord) Value { return ValueOf(l.BytesOf(r.Body)) }

// RecordAttr finds an attribute of a record. It allocates nothing.
func (l *Logs) RecordAttr(r *LogRecord, key string) (Value, bool) {
	return findAttr(l.Bytes, r.Raw, 6, key)
}

// RecordAttrs yields the attributes of a record. The keys alias l.Bytes.
func (l *Logs) RecordAttrs(r *LogRecord) iter.Seq2[[]byte, Value] {
	return attrs(l.Bytes, r.Raw, 6)
}

// scan decodes the message at l.Raw. As in protobuf, the last occurrence of a field wins.
func (l *LogRecord) scan(b []byte, level Level) (int, wire.Status) {
	traceLen, spanLen := 0, 0
	c := wire.NewCursor(b, l.Raw)
	for c.Next() {
		switch uint64(c.Num)<<3 | uint64(c.Type) {
		case 1<<3 | wire.Fixed64:
			l.Time = c.Val
		case 2<<3 | wire.Varint:
			l.Severity = enumByte(c.Val)
		case 3<<3 | wire.Bytes:
			l.SeverityText = c.Range()
		case 5<<3 | wire.Bytes:
			l.Body = c.Range()
		case 6<<3 | wire.Bytes:
			l.Attrs += 1 + c.SkipRun()
		case 8<<3 | wire.Fixed32:
			l.Flags = uint32(c.Val)
		case 9<<3 | wire.Bytes:
			traceLen = copyID(l.Trace[:], c.Value())
		case 10<<3 | wire.Bytes:
			spanLen = copyID(l.Span[:], c.Value())
		case 11<<3 | wire.Fixed64:
			l.Observed = c.Val
		case 12<<3 | wire.Bytes:
			l.EventName = c.Range()
		}
	}

	switch {
	case c.Status != wire.OK || level == LevelFraming:
	case level == LevelAll:
		var at int
		l.Violation, at, c.Status = findViolation(b, schema.LogRecord, l.Raw)
		return at, c.Status
	case traceLen != 0 && traceLen != len(l.Trace):
		l.Violation = ViolationTraceID
	case spanLen != 0 && spanLen != len(l.Span):
		l.Violation = ViolationSpanID
	case !validText(b, l.SeverityText) || !validText(b, l.EventName):
		l.Violation = ViolationUTF8
	}
	return c.Start, c.Status
}

// copyID copies from to dst if their lengths match and clears dst otherwise. It returns len(from).
func copyID(dst, from []byte) int {
	if len(from) == len(dst) {
		copy(dst, from)
	} else {
		clear(dst)
	}
	return len(from)
}
