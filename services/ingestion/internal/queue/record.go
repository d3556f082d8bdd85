package queue

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

const (
	// The body of a record is the payload itself, or the payload as one S2 block.
	versionPlain, versionCompressed = 3, 4
	trailerBytes                    = 14 // excluding the tenant
	// maxPayloadBytes is the largest payload that is compressed, and so bounds the memory for decoding.
	maxPayloadBytes = 64 << 20
)

// record is a request as it is stored in the WAL.
type record struct {
	body         []byte
	isCompressed bool
	tenant       string
	items        int
	received     time.Time
}

// compress replaces the body with its S2 encoding, unless that is no smaller. The caller must release
// the result, which may be nil, when it no longer needs the body.
func (r *record) compress(buffers *buffer.Pool) *buffer.Buffer {
	if len(r.body) > maxPayloadBytes {
		return nil
	}

	b := buffers.Get(s2.MaxEncodedLen(len(r.body)))

	encoded := s2.Encode(b.Bytes[:cap(b.Bytes)], r.body)
	if len(encoded) < len(r.body) {
		r.body = encoded
		r.isCompressed = true
	}
	return b
}

// payload returns the OTLP request. It aliases the body, or the result of one call to allocate.
func (r *record) payload(allocate func(n int) []byte) ([]byte, error) {
	if !r.isCompressed {
		return r.body, nil
	}

	n, err := s2.DecodedLen(r.body)
	if err != nil {
		return nil, fmt.Errorf("decompress WAL record: %w", err)
	}
	if n > maxPayloadBytes {
		return nil, fmt.Errorf("WAL record has a payload of %d bytes, limit is %d", n, maxPayloadBytes)
	}

	payload, err := s2.Decode(allocate(n), r.body)
	if err != nil {
		return nil, fmt.Errorf("decompress WAL record: %w", err)
	}
	return payload[:n:n], nil
}

// trailer returns the bytes that follow the body. See the package comment for the layout.
func (r *record) trailer() []byte {
	b := make([]byte, 0, len(r.tenant)+trailerBytes)
	b = append(b, r.tenant...)
	b = append(b, byte(len(r.tenant)))
	b = binary.LittleEndian.AppendUint32(b, uint32(r.items))
	b = binary.LittleEndian.AppendUint64(b, uint64(r.received.UnixNano()))

	if r.isCompressed {
		return append(b, versionCompressed)
	}
	return append(b, versionPlain)
}

// parseRecord splits a body and its trailer. The body of the result aliases data.
func parseRecord(data []byte) (record, error) {
	n := len(data)
	if n < trailerBytes || n < trailerBytes+int(data[n-trailerBytes]) {
		return record{}, fmt.Errorf("WAL record of %d bytes is truncated", n)
	}

	version := data[n-1]
	if version != versionPlain && version != versionCompressed {
		return record{}, fmt.Errorf("WAL record has the unknown version %d", version)
	}

	end := n - trailerBytes
	start := end - int(data[end])
	return record{
		body: data[:start:start], isCompressed: version == versionCompressed, tenant: string(data[start:end]),
		items:    int(binary.LittleEndian.Uint32(data[end+1:])),
		received: time.Unix(0, int64(binary.LittleEndian.Uint64(data[end+5:]))).UTC(),
	}, nil
}
