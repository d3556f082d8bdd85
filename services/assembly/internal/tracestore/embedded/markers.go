package embedded

import (
	"encoding/binary"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// putMarkers writes one key for the markers of each batch, because a key per marker would cost more
// than storing the kept traces. A trace is marked once per batch, so the first trace makes the key
// unique.
func putMarkers(w *blockdb.Batch, markers []tracestore.Marker) {
	type batch struct {
		sender   string
		position uint64
	}
	values := map[batch]*[]byte{}

	for _, m := range markers {
		value := values[batch{m.Sender, m.Position}]
		if value == nil {
			value = new([]byte)
			values[batch{m.Sender, m.Position}] = value
		}

		*value = binary.AppendUvarint(append(*value, m.Trace[:]...), m.Spans)
	}

	for b, value := range values {
		w.Set(append(markerPrefix(b.sender, b.position), (*value)[:len(id.Trace{})]...), *value)
	}
}

func markerPrefix(sender string, position uint64) []byte {
	key := append(append([]byte{prefixMarker}, sender...), 0)
	return binary.BigEndian.AppendUint64(key, position)
}

// appendMarkers decodes one key of putMarkers. It parses the key from the end, where the fields have
// fixed lengths.
func appendMarkers(dst []tracestore.Marker, key, value []byte) ([]tracestore.Marker, error) {
	n := len(key) - len(id.Trace{}) - 8 - 1
	if n < 1 {
		return dst, corruptIf(true, "marker")
	}

	m := tracestore.Marker{Sender: string(key[1:n]), Position: binary.BigEndian.Uint64(key[n+1:])}
	r := codec.Reader{Buf: value}
	for len(r.Buf) > 0 && !r.Failed {
		copy(m.Trace[:], r.Next(uint64(len(m.Trace))))
		m.Spans = r.Uvarint()
		dst = append(dst, m)
	}
	return dst, corruptIf(r.Failed || len(value) == 0, "marker")
}
