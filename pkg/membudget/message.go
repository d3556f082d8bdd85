package membudget

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// TestMessageBytesCoversDecodingAndJSON compares these estimates with the heap.
const (
	// bytesPerMessage covers the header of a generated struct and the pointer to it.
	bytesPerMessage = 56
	// bytesPerField covers a field of that struct, and its name in JSON. A oneof counts as one field.
	bytesPerField = 40
	// wireCopies counts the decoded values, and a JSON buffer while it is copied to a larger one.
	wireCopies = 4
	// maxMessageDepth is the nesting above which decoding fails.
	maxMessageDepth = protowire.DefaultRecursionLimit
)

// MessageBytes estimates the memory for decoding a protobuf message of type d from wire, and encoding it as JSON.
// That is 4 times len(wire) for long strings, and about 20 times for short attributes. Invalid input gets a lower
// estimate.
func MessageBytes(d protoreflect.MessageDescriptor, wire []byte) int64 {
	return wireCopies*int64(len(wire)) + structBytes(d, wire, 0)
}

// structBytes returns the part of MessageBytes that depends on the number of nested messages.
func structBytes(d protoreflect.MessageDescriptor, wire []byte, depth int) int64 {
	fields, oneofs := d.Fields(), d.Oneofs()

	fieldCount := fields.Len()
	for i := range oneofs.Len() {
		fieldCount -= oneofs.Get(i).Fields().Len() - 1
	}

	total := int64(bytesPerMessage + bytesPerField*fieldCount)

	for len(wire) > 0 && depth < maxMessageDepth {
		number, kind, length := protowire.ConsumeField(wire)
		if length < 0 {
			break
		}

		if field := fields.ByNumber(number); kind == protowire.BytesType && field != nil && field.Message() != nil {
			_, _, tagLength := protowire.ConsumeTag(wire)
			nested, _ := protowire.ConsumeBytes(wire[tagLength:])
			total += structBytes(field.Message(), nested, depth+1)
		}

		wire = wire[length:]
	}
	return total
}
