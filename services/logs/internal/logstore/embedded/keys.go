package embedded

import (
	"encoding/binary"
	"fmt"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/services/logs/internal/drain"
)

// Pebble key prefixes. Integers are big-endian and lengths take two bytes.
//
//	'p' length service templateID → template as JSON
//	'a' sender                    → last applied position
//	'd' tenant                    → sequence number below which its records are deleted
//	'b' index                     → unflushed chunk (written by blockdb)
//	'm'                           → magic and version, record count, block store end, retention cutoff
const (
	kindTemplate = 'p'
	kindPosition = 'a'
	kindDeleted  = 'd'
	kindMeta     = 'm'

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

func parseUint64(value []byte, name string) (uint64, error) {
	if len(value) != 8 {
		return 0, fmt.Errorf("%s must be 8 bytes, got %d", name, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}
