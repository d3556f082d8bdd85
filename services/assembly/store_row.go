package assembly

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// ErrCorruptSummary is returned for an invalid summary encoding.
var errRow = errors.New("corrupt trace summary")

// SummaryVersion is the first byte of an encoded summary:
//
//	version, protobuf summary, groups × (service, operation, failed), more, tenants, outline
const rowVersion = 2

// AppendSummary encodes a summary for storage or for a peer.
func appendRow(dst []byte, r *Row) ([]byte, error) {
	summary, err := proto.Marshal(r.Summary)
	if err != nil {
		return nil, fmt.Errorf("encode summary of trace %s: %w", r.Summary.GetTraceId(), err)
	}
	dst = appendText(append(dst, rowVersion), summary)
	dst = binary.AppendUvarint(dst, uint64(len(r.Groups)))
	for _, g := range r.Groups {
		dst = appendText(appendText(dst, []byte(g.Service)), []byte(g.Operation))
		dst = appendFlag(dst, g.Failed)
	}
	dst = binary.AppendUvarint(appendFlag(dst, r.More), uint64(len(r.Tenants)))
	for _, t := range r.Tenants {
		dst = appendText(dst, []byte(t))
	}
	return appendText(dst, r.Outline), nil
}

// ParseSummary is the inverse of AppendSummary. The result does not alias b.
func parseRow(b []byte) (*Row, error) {
	if len(b) == 0 || b[0] != rowVersion {
		return nil, errRow
	}
	r := reader{b: b[1:]}
	row := &Row{Summary: new(assemblyv1.TraceSummary)}
	if err := proto.Unmarshal(r.text(), row.Summary); err != nil {
		return nil, errors.Join(errRow, err)
	}
	n := r.uvarint()
	if n > maxGroups {
		return nil, errRow
	}
	for range n {
		row.Groups = append(row.Groups, Group{Service: string(r.text()), Operation: string(r.text()), Failed: r.flag()})
	}
	row.More = r.flag()
	for n := r.uvarint(); n > 0 && !r.bad; n-- {
		row.Tenants = append(row.Tenants, string(r.text()))
	}
	row.Outline = slices.Clone(r.text())
	if r.bad {
		return nil, errRow
	}
	return row, nil
}

// Start returns the start time of the trace.
func (r *Row) start() time.Time { return r.Summary.GetStartTime().AsTime() }

// AppendBytes appends b with a length prefix.
func appendText(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// AppendBool appends one byte.
func appendFlag(dst []byte, f bool) []byte {
	if f {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Reader consumes Buf. After the first error, Failed is set and all reads return zero values.
type reader struct {
	b   []byte
	bad bool
}

// Uvarint reads an unsigned varint.
func (r *reader) uvarint() uint64 {
	if len(r.b) > 0 && r.b[0] < 0x80 { // fast path
		v := r.b[0]
		r.b = r.b[1:]
		return uint64(v)
	}
	return r.longUvarint()
}

func (r *reader) longUvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Varint reads a signed varint.
func (r *reader) varint() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Bytes reads length-prefixed bytes. The result aliases Buf.
func (r *reader) text() []byte {
	n := r.uvarint()
	if n > uint64(len(r.b)) {
		r.b, r.bad = nil, true
		return nil
	}
	t := r.b[:n]
	r.b = r.b[n:]
	return t
}

// Bool reads a value written by AppendBool.
func (r *reader) flag() bool { return r.flags() != 0 }

// Byte reads one byte.
func (r *reader) flags() uint8 {
	if len(r.b) == 0 {
		r.bad = true
		return 0
	}
	f := r.b[0]
	r.b = r.b[1:]
	return f
}

// readLocations decodes chunk locations and appends them.
func readLocations(r *reader, to []blockstore.Place) []blockstore.Place {
	for n := r.uvarint(); n > 0 && !r.bad; n-- {
		to = append(to, blockstore.Place{Segment: r.uvarint(), Offset: r.uvarint(), Index: uint32(r.uvarint())})
	}
	return to
}
