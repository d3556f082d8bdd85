package clickhouse

import (
	"encoding/binary"
	"errors"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/storage/codec"
)

// Field maps a field of a protobuf message to columns, without loss. A message has one more column,
// PREFIXOtherFields, with the encoding of the fields that are unknown or do not fit their column, and
// of default values that were sent explicitly.
//
// Append is not safe for concurrent use. The other methods are, also during Append.
type Field struct {
	number protowire.Number
	wire   protowire.Type
	// column holds a scalar, the array of a repeated field, or the other fields of a message.
	column     *Column
	fields     []*Field // of a message
	element    *Field   // of a repeated message
	attributes *attributeWriter

	values [][]byte // the occurrences in the message that is being appended
	other  []byte
}

// Scalar maps a field with the given wire type to the column of a definition for NewColumn.
func Scalar(number protowire.Number, wire protowire.Type, definition string) *Field {
	return &Field{number: number, wire: wire, column: NewColumn(definition)}
}

// Bytes maps a string or bytes field.
func Bytes(number protowire.Number, definition string) *Field {
	return Scalar(number, protowire.BytesType, definition)
}

// Varint maps an enum or a uint32 field.
func Varint(number protowire.Number, name string) *Field {
	return Scalar(number, protowire.VarintType, name+" UInt32")
}

// Message maps an embedded message to the columns of its fields.
func Message(number protowire.Number, prefix string, fields ...*Field) *Field {
	f := Bytes(number, prefix+"OtherFields String")
	f.fields = fields
	return f
}

// Repeated maps a repeated message to an array of tuples.
func Repeated(number protowire.Number, name string, fields ...*Field) *Field {
	element := Message(number, "", fields...)
	return &Field{number: number, wire: protowire.BytesType, column: NewArray(name, element.Columns()), element: element}
}

// Request maps an OTLP export request with one item, which is a span or a log record.
func Request(item *Field) *Field {
	resource := Message(1, "Resource", attributes(1, "ResourceAttributes", Dictionary), Varint(2, "ResourceDroppedAttributesCount"))
	scope := Message(1, "Scope",
		Bytes(1, "ScopeName "+Dictionary), Bytes(2, "ScopeVersion "+Dictionary),
		Attributes(3, "ScopeAttributes"), Varint(4, "ScopeDroppedAttributesCount"))
	scopeGroup := Message(2, "ScopeGroup", scope, item, Bytes(3, "ScopeSchemaUrl "+Dictionary))
	return Message(0, "Request", Message(1, "ResourceGroup", resource, scopeGroup, Bytes(3, "ResourceSchemaUrl "+Dictionary)))
}

// Columns returns the columns of f and its fields.
func (f *Field) Columns() (all Columns) {
	for _, child := range f.fields {
		all = append(all, child.Columns()...)
	}
	return append(all, f.column)
}

// Append copies an encoded message to the columns of f, which must be a message.
func (f *Field) Append(message []byte) {
	f.other = f.other[:0]
	for len(message) > 0 {
		number, wire, tagSize := protowire.ConsumeTag(message)
		size := protowire.ConsumeFieldValue(number, wire, message[max(tagSize, 0):])
		if tagSize < 0 || size < 0 {
			break // the malformed remainder is kept with the other fields
		}

		value := message[tagSize : tagSize+size]
		if wire == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}

		if child := f.findChild(number, wire); child != nil {
			child.values = append(child.values, value)
		} else {
			f.other = append(f.other, message[:tagSize+size]...)
		}

		message = message[tagSize+size:]
	}

	for _, child := range f.fields {
		if stored := child.store(); !stored && len(child.values) > 0 {
			f.other = child.appendField(f.other, child.values[len(child.values)-1])
		}

		child.values = child.values[:0]
	}

	f.column.appendBytes(append(f.other, message...))
}

// findChild returns the field of f with the given number and wire type, or nil.
func (f *Field) findChild(number protowire.Number, wire protowire.Type) *Field {
	for _, child := range f.fields {
		if child.number == number && child.wire == wire {
			return child
		}
	}
	return nil
}

// store adds f.values to the columns. It returns false if the columns got their default values instead.
func (f *Field) store() bool {
	var value []byte
	if len(f.values) > 0 {
		value = f.values[len(f.values)-1] // as in protobuf, the last occurrence of a scalar wins
	}

	switch {
	case f.attributes != nil:
		f.attributes.append(f.values)
		return true
	case f.element != nil:
		for _, message := range f.values {
			f.element.Append(message)
		}

		f.column.endArray()
		return true
	case f.fields != nil:
		if len(f.values) > 1 { // the occurrences of a message are merged
			value = slices.Concat(f.values...)
		}

		f.Append(value)
		return len(value) > 0
	case f.wire == protowire.VarintType:
		n, _ := protowire.ConsumeVarint(value)
		f.column.appendNumber(n)
		return uint32(n) != 0
	case f.isDefault(value), f.column.size > 0 && len(value) != f.column.size:
		f.column.appendNumber(0)
		return false
	}

	f.column.appendBytes(value)
	return true
}

func (f *Field) isDefault(value []byte) bool {
	if f.column.size > 0 {
		return allZero(value)
	}
	return len(value) == 0
}

func allZero(value []byte) bool {
	for _, b := range value {
		if b != 0 {
			return false
		}
	}
	return true
}

func (f *Field) appendField(dst, value []byte) []byte {
	dst = protowire.AppendTag(dst, f.number, f.wire)
	if f.wire == protowire.BytesType {
		return protowire.AppendBytes(dst, value)
	}
	return append(dst, value...)
}

// Row returns an SQL expression for the argument of Decode.
func (f *Field) Row() string { return "formatRow('RowBinary', " + f.Columns().Names() + ")" }

// Decode returns a message that equals the one passed to Append, although its fields may be in another
// order.
func (f *Field) Decode(row []byte) ([]byte, error) {
	r := codec.Reader{Buf: row}
	message := f.readMessage(&r)
	if r.Failed || len(r.Buf) > 0 {
		return nil, errors.New("row does not have the columns of this version")
	}
	return message, nil
}

func (f *Field) readMessage(r *codec.Reader) (message []byte) {
	for _, child := range f.fields {
		message = child.readField(message, r)
	}
	return append(message, r.Bytes()...)
}

// readField reads the columns of f and appends its occurrences to dst.
func (f *Field) readField(dst []byte, r *codec.Reader) []byte {
	var value []byte
	switch {
	case f.attributes != nil:
		for _, keyValue := range readAttributes(r) {
			dst = f.appendField(dst, keyValue)
		}
	case f.element != nil:
		for n := r.Uvarint(); n > 0 && !r.Failed; n-- {
			dst = f.appendField(dst, f.element.readMessage(r))
		}
	case f.fields != nil:
		value = f.readMessage(r)
	case f.column.size > 0:
		value = r.Next(uint64(f.column.size))
	default:
		value = r.Bytes()
	}
	if f.isDefault(value) {
		return dst
	}
	if f.wire == protowire.VarintType { // a negative enum value is extended to 64 bits, as its sender did
		value = protowire.AppendVarint(nil, uint64(int32(binary.LittleEndian.Uint32(value))))
	}
	return f.appendField(dst, value)
}
