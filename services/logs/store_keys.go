package logs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/services/logs/internal/drain"
)

// Keys in Pebble. Numbers are big-endian, lengths two bytes.
//
//	'p' length service template id       → template, JSON
//	'a' sender                           → position
//	'd' tenant                           → number of records from which on those of the tenant are not deleted
//	'b' index                            → piece of the archive that does not fill a block yet
//	'm'                                  → magic "tfLOG" version, number of records ever stored, where the archive ends, before when all is deleted
//
// Version 1 had the records here too: see store_upgrade.go.
const (
	kindTemplate = 'p'
	kindMark     = 'a'
	kindDeleted  = 'd'
	kindLoose    = 'b'
	kindMeta     = 'm'

	magic = "tfLOG\x02"
)

// meta is the value of kindMeta.
type meta struct {
	// stored counts the records that ever were. They are numbered in their order from 0.
	stored uint64
	end    blockstore.End
	// before is the time in Unix ns up to which all is deleted.
	before int64
}

func (m *meta) append(dst []byte) []byte {
	dst = append(dst, magic...)
	for _, n := range []uint64{m.stored, m.end.Segment, m.end.Offset, uint64(m.before)} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

// parse reads what append writes, or the same of version 1, which had no archive.
func (m *meta) parse(b []byte) error {
	numbers := b[min(len(magic), len(b)):]
	switch string(b[:len(b)-len(numbers)]) {
	case magic:
		if len(numbers) == 4*8 {
			m.end = blockstore.End{Segment: binary.BigEndian.Uint64(numbers[8:]), Offset: binary.BigEndian.Uint64(numbers[16:])}
			m.before = int64(binary.BigEndian.Uint64(numbers[24:]))
			m.stored = binary.BigEndian.Uint64(numbers)
			return nil
		}
	case oldMagic:
		if len(numbers) == 3*8 {
			return nil
		}
	}
	return fmt.Errorf("%d bytes of another format, want version %d", len(b), magic[len(magic)-1])
}

func templateKey(service string, t drain.ID) []byte {
	key := binary.BigEndian.AppendUint16([]byte{kindTemplate}, uint16(len(service)))
	return append(append(key, service...), t[:]...)
}

// serviceIn reads the name out of a key that templateKey made.
func serviceIn(key []byte) (string, error) {
	if len(key) < 3 || len(key) < 3+int(binary.BigEndian.Uint16(key[1:])) {
		return "", fmt.Errorf("key of %d bytes, want a name in it", len(key))
	}
	return string(key[3 : 3+binary.BigEndian.Uint16(key[1:])]), nil
}

func deletedKey(tenant string) []byte { return append([]byte{kindDeleted}, tenant...) }

func looseKey(index uint32) []byte { return binary.BigEndian.AppendUint32([]byte{kindLoose}, index) }

// errEnough ends each without a fault.
var errEnough = errors.New("enough")

// each visits the rows of a kind by key until visit returns an error; errEnough is not passed on.
func each(db *pebble.DB, kind byte, visit func(key, value []byte) error) error {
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
	if errors.Is(err, errEnough) {
		err = nil
	}
	return errors.Join(err, it.Error(), it.Close())
}

// writer fills a batch and keeps the first error.
type writer struct {
	batch *pebble.Batch
	err   error
}

func (w *writer) set(key, value []byte) { w.fault(w.batch.Set(key, value, nil)) }

func (w *writer) delete(key []byte) { w.fault(w.batch.Delete(key, nil)) }

// clear deletes all rows of a kind.
func (w *writer) clear(kind byte) { w.fault(w.batch.DeleteRange([]byte{kind}, []byte{kind + 1}, nil)) }

func (w *writer) fault(err error) {
	if w.err == nil {
		w.err = err
	}
}

// commit writes the batch to disk.
func (w *writer) commit() error {
	if w.err != nil {
		return w.err
	}
	return w.batch.Commit(pebble.Sync)
}

// numberOf reads a number that is all of a value.
func numberOf(value []byte, what string) (uint64, error) {
	if len(value) != 8 {
		return 0, fmt.Errorf("%s: %d bytes, want 8", what, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}

func appendText[T string | []byte](dst []byte, text T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// reader reads what is written as varints and texts. After the first fault everything it gives is zero, and bad is set.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) varint() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) text() []byte { return r.bytes(r.uvarint()) }

func (r *reader) bytes(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.b, r.bad = nil, true
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return slices.Clip(b)
}
