package remote

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

// A key consists of one of these bytes, the tenant, and a suffix.
const (
	keyWriter     = 'w' // → writer ID
	keyCheckpoint = 'c' // → checkpoint
	keyRequest    = 'r' // + sequence → body of an unsent request
	keyTotal      = 't' // + hash of the labels → time of the export, last exported value
)

func key(kind byte, tenant string) []byte {
	return slices.Clip(codec.AppendBytes([]byte{kind}, tenant))
}

func keyRange(kind byte, tenant string) *pebble.IterOptions {
	prefix := key(kind, tenant)
	return &pebble.IterOptions{LowerBound: prefix, UpperBound: append(prefix, slices.Repeat([]byte{0xff}, 9)...)}
}

func totalKey(tenant string, ls labels.Labels) []byte {
	return binary.BigEndian.AppendUint64(key(keyTotal, tenant), labels.StableHash(ls))
}

// checkpoint is the position of a tenant's export.
type checkpoint struct {
	// until is the time in Unix milliseconds up to which requests have been created.
	until int64
	// takeover is set if another writer exported the time up to until.
	takeover bool
}

// stateDB holds the durable state of the export.
type stateDB struct {
	*pebble.DB
	writerID int64 // short enough for backends that round values
}

func openState(dir string) (*stateDB, error) {
	kv, err := pebbledb.Open(vfs.Default, dir, &pebble.Options{CacheSize: 8 << 20, MemTableSize: 2 << 20})
	if err != nil {
		return nil, err
	}

	db := &stateDB{DB: kv}
	err = db.get(key(keyWriter, ""), func(r *codec.Reader) { db.writerID = r.Varint() })
	if err == nil && db.writerID == 0 {
		db.writerID = 1 + rand.Int64N(1e9)
		err = kv.Set(key(keyWriter, ""), binary.AppendVarint(nil, db.writerID), pebble.Sync)
	}
	if err != nil {
		return nil, errors.Join(err, kv.Close())
	}
	return db, nil
}

// get calls decode if the key exists.
func (db *stateDB) get(key []byte, decode func(*codec.Reader)) error {
	value, closer, err := db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	defer closer.Close()

	r := codec.Reader{Buf: value}
	if decode(&r); r.Failed {
		return pointdb.ErrCorrupt
	}
	return nil
}

func (db *stateDB) checkpoint(tenant string) (c checkpoint, err error) {
	err = db.get(key(keyCheckpoint, tenant), func(r *codec.Reader) { c = checkpoint{r.Varint(), r.Bool()} })
	return c, err
}

// commit durably applies batch together with a checkpoint.
func (db *stateDB) commit(batch *pebble.Batch, tenant string, c checkpoint) error {
	value := codec.AppendBool(binary.AppendVarint(nil, c.until), c.takeover)
	if err := batch.Set(key(keyCheckpoint, tenant), value, nil); err != nil {
		return err
	}
	return batch.Commit(pebble.Sync)
}

// total returns the last exported value of a running total.
func (db *stateDB) total(key []byte) (v pointdb.Value, found bool, err error) {
	err = db.get(key, func(r *codec.Reader) {
		r.Varint()
		v, found = pointdb.ReadValue(r, new(histogram.FloatHistogram)), true
	})
	return v, found, err
}

func encodeTotal(now int64, v pointdb.Value) []byte { return v.Append(binary.AppendVarint(nil, now)) }

// expireTotals deletes the totals last exported before cutoff. They would restart at zero.
func (db *stateDB) expireTotals(cutoff int64) error {
	return pointdb.Scan(db.DB, &pebble.IterOptions{LowerBound: []byte{keyTotal}, UpperBound: []byte{keyTotal + 1}}, func(key, value []byte) error {
		if exported, _ := binary.Varint(value); exported < cutoff {
			return db.Delete(key, pebble.NoSync)
		}
		return nil
	})
}
