package handoff

import (
	"fmt"
	"hash/crc32"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// frame is a hand-encoded PushRequest that references its payload. Marshaling the generated message
// would copy the payload and double the cost of sending.
type frame struct {
	head    []byte // all other fields, followed by the payload's tag and length
	payload []byte
	free    func() // optional; called when the payload is no longer in use
}

// newFrame encodes b. The payload must not be modified until free is called.
func newFrame(b Batch, payload []byte, checksum uint32, sequence uint64, free func()) *frame {
	h := make([]byte, 0, 96+len(b.Sender)+len(b.Tenant))
	h = appendStringField(h, 1, b.Sender)
	h = appendVarintField(h, 2, sequence)
	h = appendVarintField(h, 3, b.Position)
	h = appendVarintField(h, 4, b.TotalItems)
	h = appendVarintField(h, 5, uint64(b.Items))
	h = appendVarintField(h, 6, uint64(b.Signal))
	h = protowire.AppendFixed32(protowire.AppendTag(h, 7, protowire.Fixed32Type), checksum)
	if !b.ReceiveTime.IsZero() {
		var at [24]byte
		t := appendVarintField(at[:0], 1, uint64(b.ReceiveTime.Unix()))
		t = appendVarintField(t, 2, uint64(b.ReceiveTime.Nanosecond()))
		h = protowire.AppendBytes(protowire.AppendTag(h, 8, protowire.BytesType), t)
	}

	h = appendStringField(h, 10, b.Tenant)
	if len(b.Progress.TraceIDs) > 0 || b.Progress.Counted {
		p := appendStringField(nil, 2, string(b.Progress.TraceIDs))
		p = appendVarintField(p, 3, protowire.EncodeBool(b.Progress.Counted))
		h = protowire.AppendBytes(protowire.AppendTag(h, 11, protowire.BytesType), p)
	}

	h = protowire.AppendVarint(protowire.AppendTag(h, 9, protowire.BytesType), uint64(len(payload)))
	return &frame{head: h, payload: payload, free: free}
}

// appendVarintField omits zero values, as proto3 does.
func appendVarintField(b []byte, field protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), v)
}

func appendStringField(b []byte, field protowire.Number, s string) []byte {
	if s == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), s)
}

// buffers transfers ownership of the frame to gRPC.
func (f *frame) buffers() mem.BufferSlice {
	if mem.IsBelowBufferPoolingThreshold(cap(f.payload)) { // gRPC does not call Put for small buffers
		head := append(f.head, f.payload...)
		f.Put(nil)
		return mem.BufferSlice{mem.SliceBuffer(head)}
	}
	return mem.BufferSlice{mem.SliceBuffer(f.head), mem.NewBuffer(&f.payload, f)}
}

// Get implements mem.BufferPool. It is never called.
func (f *frame) Get(length int) *[]byte {
	b := make([]byte, length)
	return &b
}

// Put implements mem.BufferPool. gRPC calls it when it has finished with the payload.
func (f *frame) Put(*[]byte) {
	if f.free != nil {
		f.free()
	}
}

// frameCodec marshals frames and unmarshals PushResponse messages.
type frameCodec struct{}

var _ encoding.CodecV2 = frameCodec{}

// Name implements encoding.CodecV2.
func (frameCodec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (frameCodec) Marshal(v any) (mem.BufferSlice, error) {
	f, ok := v.(*frame)
	if !ok {
		return nil, fmt.Errorf("cannot marshal %T: expected a frame", v)
	}
	return f.buffers(), nil
}

// Unmarshal implements encoding.CodecV2.
func (frameCodec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(*handoffv1.PushResponse)
	if !ok {
		return fmt.Errorf("cannot unmarshal into %T: expected a PushResponse", v)
	}
	return proto.Unmarshal(data.Materialize(), m)
}

// Checksum returns the CRC-32C of a payload. Computing it while the payload is in the CPU cache
// saves the Client a pass over memory.
func Checksum(payload []byte) uint32 {
	return crc32.Checksum(payload, crc32.MakeTable(crc32.Castagnoli)) // MakeTable caches this table
}
