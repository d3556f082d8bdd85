// Package schema describes the OTLP messages in a table that is fast enough to consult for every field.
package schema

import "github.com/triflow/triflow/pkg/otlp/internal/wire"

// Kind is the type of a field. It determines the protobuf and JSON encodings.
type Kind uint8

// Field kinds.
const (
	KindNone     Kind = iota // no such field
	KindMessage              // bytes; an object in JSON
	KindString               // bytes, UTF-8; a string in JSON
	KindBytes                // bytes; base64 in JSON
	KindID                   // bytes; hex in JSON
	KindBool                 // varint
	KindEnum                 // varint; a number or name in JSON
	KindInt32                // varint
	KindUint32               // varint
	KindInt64                // varint
	KindUint64               // varint
	KindSint32               // varint, zigzag
	KindFixed32              // 4 bytes
	KindFixed64              // 8 bytes, unsigned
	KindSfixed64             // 8 bytes, signed
	KindDouble               // 8 bytes
)

// WireType returns the wire type of a single value of kind k.
func (k Kind) WireType() uint8 {
	switch k {
	case KindMessage, KindString, KindBytes, KindID:
		return wire.Bytes
	case KindFixed32:
		return wire.Fixed32
	case KindFixed64, KindSfixed64, KindDouble:
		return wire.Fixed64
	}
	return wire.Varint
}

// Field describes a field of an OTLP message.
type Field struct {
	Name     string // as in the .proto file
	Kind     Kind
	Repeated bool
	Message  MessageID // KindMessage: the message type
	Enum     []string  // KindEnum: value names, indexed by number
	Size     uint8     // KindID: required length, or 0 if unchecked
	ZeroOK   bool      // KindID: may be empty or all zero
	IDType   IDType    // KindID: set if Size is
}

// Message describes an OTLP message.
type Message struct {
	// Fields is indexed by field number. Unused numbers have KindNone.
	Fields []Field
	Role   Role
	// Required is a bit mask of the required field numbers.
	Required uint32
	Times    TimeFields
}

// TimeFields holds the field numbers of an item's timestamps. Fallback replaces an unset End.
type TimeFields struct{ Start, End, Fallback uint32 }

// Role is the position of a message in the request hierarchy.
type Role uint8

// Message roles. RolePart is any message within an item or a container's header.
const (
	RolePart      Role = iota
	RoleContainer      // contains items or other containers
	RoleSource         // the container of one resource
	RoleItem           // a span, log record or data point; counted and rejected individually
)

// Field returns the field with the given number, or nil.
func (m *Message) Field(num uint32) *Field {
	if num < uint32(len(m.Fields)) && m.Fields[num].Kind != KindNone {
		return &m.Fields[num]
	}
	return nil
}

// IDType identifies an ID field that is validated.
type IDType uint8

// The validated IDs.
const (
	TraceID IDType = iota + 1
	SpanID
	ParentID
)

// MaxFields exceeds every field number in the schema.
const MaxFields = 18

// Lookup returns the number of the field with the given JSON or protobuf name, or 0.
func (m *Message) Lookup(key []byte) int {
	for num := range m.Fields {
		if m.Fields[num].Kind != KindNone && sameName(m.Fields[num].Name, key) {
			return num
		}
	}
	return 0
}

func sameName(name string, key []byte) bool {
	if string(key) == name {
		return true
	}

	j := 0
	for i := 0; i < len(name); i, j = i+1, j+1 {
		c := name[i]
		if c == '_' {
			i++
			c = name[i] - 'a' + 'A'
		}
		if j >= len(key) || key[j] != c {
			return false
		}
	}
	return j == len(key)
}

// Accepts reports whether f may be encoded with a wire type. Repeated numbers may be packed.
func (f *Field) Accepts(wireType uint8) bool {
	isPacked := f.Repeated && wireType == wire.Bytes
	return wireType == f.Kind.WireType() || isPacked
}

// IsMessage reports whether f, which may be nil, is a message and has the wire type of one.
func (f *Field) IsMessage(wireType uint8) bool {
	return f != nil && f.Kind == KindMessage && wireType == wire.Bytes
}

// Limits returns the range of an integer of kind k.
func (k Kind) Limits() (low int64, high uint64) {
	switch k {
	case KindUint32, KindFixed32:
		return 0, 1<<32 - 1
	case KindUint64, KindFixed64:
		return 0, 1<<64 - 1
	case KindInt64, KindSfixed64:
		return -1 << 63, 1<<63 - 1
	}
	return -1 << 31, 1<<31 - 1
}

// Oneof returns a bit mask of the field numbers in the message's oneof.
func (id MessageID) Oneof() uint32 {
	switch id {
	case AnyValue:
		return 1<<1 | 1<<2 | 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8
	case Metric:
		return 1<<5 | 1<<7 | 1<<9 | 1<<10 | 1<<11
	case NumberPoint:
		return 1<<4 | 1<<6
	case Exemplar:
		return 1<<3 | 1<<6
	}
	return 0
}

// IsChild reports whether the field at c is a container or an item.
func (id MessageID) IsChild(c *wire.Cursor) bool {
	h := Messages[id].Field(c.Num)
	return h.IsMessage(c.Type) && Messages[h.Message].Role != RolePart
}
