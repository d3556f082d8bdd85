package embedded

import (
	"encoding/binary"
	"fmt"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// Pebble key prefixes. Integers are big-endian.
//
//	'p' serviceID templateID      → template as JSON
//	'n' serviceID templateID      → its count and last time, which replace those in the JSON
//	'h' serviceID                 → history as JSON
//	'a' sender                    → last applied position
//	'd' number                    → digest of a request
//	'f' ID                        → receive time, then record hashes
//	'o' sequence                  → outbox entry
//	'c'                           → checkpoint as JSON
//	'b' index                     → unflushed chunk (written by blockdb)
//	'm'                           → magic and version, then the fields of meta
const (
	kindTemplate     = 'p'
	kindCount        = 'n'
	kindHistory      = 'h'
	kindPosition     = 'a'
	kindDigest       = 'd'
	kindFingerprints = 'f'
	kindOutbox       = 'o'
	kindCheckpoint   = 'c'
	kindMeta         = 'm'

	magic = "tfLOG\x04"
)

// meta is the value stored under kindMeta.
type meta struct {
	// stored is the sequence number of the next record.
	stored uint64
	end    blockstore.End
	// written is the time of the last commit in Unix nanoseconds.
	written int64
	// digests counts the digests written.
	digests uint64
}

func (m *meta) append(dst []byte) []byte {
	dst = append(dst, magic...)
	for _, n := range []uint64{m.stored, m.end.Segment, m.end.Offset, uint64(m.written), m.digests} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

func (m *meta) parse(b []byte) error {
	if len(b) != len(magic)+5*8 || string(b[:len(magic)]) != magic {
		return fmt.Errorf("unsupported metadata format (%d bytes), expected version %d", len(b), magic[len(magic)-1])
	}

	b = b[len(magic):]
	m.stored = binary.BigEndian.Uint64(b)
	m.end = blockstore.End{Segment: binary.BigEndian.Uint64(b[8:]), Offset: binary.BigEndian.Uint64(b[16:])}
	m.written = int64(binary.BigEndian.Uint64(b[24:]))
	m.digests = binary.BigEndian.Uint64(b[32:])
	return nil
}

func templateKey(kind byte, service string, t drain.ID) []byte {
	return append(append([]byte{kind}, service...), t[:]...)
}

// parseTemplateKey returns the service ID in a template key.
func parseTemplateKey(key []byte) (string, error) {
	end := len(key) - len(drain.ID{})
	if end < 1 {
		return "", fmt.Errorf("template key truncated at %d bytes", len(key))
	}
	return string(key[1:end]), nil
}

func numberKey(kind byte, n uint64) []byte { return binary.BigEndian.AppendUint64([]byte{kind}, n) }

func parseUint64(value []byte, name string) (uint64, error) {
	if len(value) != 8 {
		return 0, fmt.Errorf("%s must be 8 bytes, got %d", name, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}
