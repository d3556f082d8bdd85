package embedded

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/services/logs/internal/drain"
)

// Pebble key prefixes. Integers are big-endian and lengths take two bytes.
//
//	'p' length service templateID → template as JSON
//	'a' sender                    → last applied position
//	'd' tenant                    → sequence number below which its records are deleted
//	'b' index                     → unflushed chunk
//	'm'                           → magic and version, record count, block store end, retention cutoff
const (
	kindTemplate  = 'p'
	kindPosition  = 'a'
	kindDeleted   = 'd'
	kindUnflushed = 'b'
	kindMeta      = 'm'

	magic = "tfLOG\x02"
)

// meta is the value stored under kindMeta.
type meta struct {
	// stored counts all records ever written. Records are numbered sequentially from 0.
	stored uint64
	end    blockstore.End
	// before is the retention cutoff in Unix nanoseconds.
	before int64
}

func (m *meta) append(dst []byte) []byte {
	dst = append(dst, magic...)
	for _, n := range []uint64{m.stored, m.end.Segment, m.end.Offset, uint64(m.before)} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

func (m *meta) parse(b []byte) error {
	if len(b) != len(magic)+4*8 || string(b[:len(magic)]) != magic {
		return fmt.Errorf("unsupported metadata format (%d bytes), expected version %d", len(b), magic[len(magic)-1])
	}
	b = b[len(magic):]
	m.stored = binary.BigEndian.Uint64(b)
	m.end = blockstore.End{Segment: binary.BigEndian.Uint64(b[8:]), Offset: binary.BigEndian.Uint64(b[16:])}
	m.before = int64(binary.BigEndian.Uint64(b[24:]))
	return nil
}

func templateKey(service string, t drain.ID) []byte {
	key := binary.BigEndian.AppendUint16([]byte{kindTemplate}, uint16(len(service)))
	return append(append(key, service...), t[:]...)
}

// parseTemplateKey returns the service name in a template key.
func parseTemplateKey(key []byte) (string, error) {
	if len(key) < 3 || len(key) < 3+int(binary.BigEndian.Uint16(key[1:])) {
		return "", fmt.Errorf("template key truncated at %d bytes", len(key))
	}
	return string(key[3 : 3+binary.BigEndian.Uint16(key[1:])]), nil
}

func deletedKey(tenant string) []byte { return append([]byte{kindDeleted}, tenant...) }

func unflushedKey(index uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{kindUnflushed}, index)
}

// scanPrefix visits the entries of one kind in key order, stopping at the first error.
func scanPrefix(db *pebble.DB, kind byte, visit func(key, value []byte) error) error {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{kind}, UpperBound: []byte{kind + 1}})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		value, e := it.ValueAndErr()
		if err = e; err == nil {
			err = visit(it.Key(), value)
		}
	}
	return errors.Join(err, it.Error(), it.Close())
}

// batchWriter fills a Pebble batch and records the first error.
type batchWriter struct {
	batch *pebble.Batch
	err   error
}

func (w *batchWriter) set(key, value []byte) { w.setErr(w.batch.Set(key, value, nil)) }

func (w *batchWriter) delete(key []byte) { w.setErr(w.batch.Delete(key, nil)) }

// clear deletes all entries of one kind.
func (w *batchWriter) clear(kind byte) {
	w.setErr(w.batch.DeleteRange([]byte{kind}, []byte{kind + 1}, nil))
}

func (w *batchWriter) setErr(err error) {
	if w.err == nil {
		w.err = err
	}
}

func (w *batchWriter) commit() error {
	if w.err != nil {
		return w.err
	}
	return w.batch.Commit(pebble.Sync)
}

func parseUint64(value []byte, name string) (uint64, error) {
	if len(value) != 8 {
		return 0, fmt.Errorf("%s must be 8 bytes, got %d", name, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}

func appendText[T string | []byte](dst []byte, text T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// decoder reads varints and length-prefixed strings. On malformed input it sets failed and returns
// zero values from then on.
type decoder struct {
	b      []byte
	failed bool
}

func (r *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.failed = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *decoder) varint() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.b, r.failed = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *decoder) text() []byte { return r.bytes(r.uvarint()) }

func (r *decoder) bytes(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.b, r.failed = nil, true
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return slices.Clip(b)
}
