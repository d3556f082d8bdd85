package assembly

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// Recover implements tracestore.Store.
func (s *diskStore) Recover() (Recovered, error) {
	rec := Recovered{Totals: s.totals}
	db, done, err := s.use()
	if err != nil {
		return rec, err
	}
	defer done()
	err = each(db, []byte{prefixAccount}, func(key, value []byte) error {
		r := reader{b: value}
		rec.Senders = append(rec.Senders, Account{Sender: string(key[1:]), Position: r.uvarint(), Spans: r.uvarint()})
		return damaged(r.bad, "sender offset")
	})
	if err != nil {
		return rec, err
	}
	err = each(db, []byte{prefixMarker}, func(key, value []byte) error {
		m, ok := parseMarkerKey(key)
		r := reader{b: value}
		m.Spans = r.uvarint()
		rec.Markers = append(rec.Markers, m)
		return damaged(!ok || r.bad, "marker")
	})
	if err != nil {
		return rec, err
	}
	err = each(db, []byte{prefixFault}, func(key, value []byte) error {
		if len(key) != 1+8 {
			return damaged(true, "control fault")
		}
		rec.Faults = append(rec.Faults, control.Saved{Slot: binary.BigEndian.Uint64(key[1:]), Row: slices.Clone(value)})
		return nil
	})
	return rec, err
}

func damaged(bad bool, what string) error {
	if bad {
		return fmt.Errorf("recover: corrupt %s", what)
	}
	return nil
}

// Summary implements tracestore.Store.
func (s *diskStore) Row(t id.Trace) (*Row, error) {
	db, done, err := s.use()
	if err != nil {
		return nil, err
	}
	defer done()
	found, err := s.find(db, t)
	if err != nil {
		return nil, err
	}
	return found.row, nil
}

// Trace implements tracestore.Store.
func (s *diskStore) Trace(t id.Trace) (*Row, []Spans, error) {
	db, done, err := s.use()
	if err != nil {
		return nil, nil, err
	}
	defer done()
	found, err := s.find(db, t)
	if err != nil {
		return nil, nil, err
	}
	spans, damaged, err := s.read(found.places)
	if damaged {
		found.row.damage()
	}
	return found.row, spans, err
}

// find returns the record of a trace, retrying if a concurrent commit is changing its key.
func (s *diskStore) find(db *pebble.DB, t id.Trace) (*stored, error) {
	found, err := s.lookUp(db, t)
	if !errors.Is(err, ErrNotFound) {
		return found, err
	}
	if _, ok := s.spans.Find(t); !ok {
		return nil, err
	}
	s.moving.RLock()
	defer s.moving.RUnlock()
	return s.lookUp(db, t)
}

// lookup returns the record of a trace. It can miss one whose key is being changed.
func (s *diskStore) lookUp(r pebble.Reader, t id.Trace) (*stored, error) {
	newest, ok := s.spans.Find(t)
	if !ok {
		return nil, ErrNotFound
	}
	return storedAt(r, newest.Start, t)
}

// readRecord reads the record of a trace with a known start.
func storedAt(r pebble.Reader, start int64, t id.Trace) (found *stored, err error) {
	err = get(r, rowKey(start, t), func(v []byte) error {
		found, err = parseStored(v)
		return err
	})
	if err != nil && !errors.Is(err, ErrNotFound) {
		err = fmt.Errorf("read summary of trace %s: %w", t, err)
	}
	return found, err
}

// readChunks returns the deduplicated spans at the given locations. It skips chunks that are
// corrupt or being deleted, which the block store reports.
func (s *diskStore) read(places []blockstore.Place) (all []Spans, damaged bool, err error) {
	renewed := false
	for _, p := range places {
		data, err := s.spans.Read(p)
		if blockstore.Lost(err) {
			damaged = true
			continue
		}
		if err != nil {
			return nil, damaged, err
		}
		spans, to, err := parseSpans(data)
		if err != nil {
			return nil, damaged, err
		}
		all, renewed = append(all, spans), renewed || to == renewsSome
	}
	if renewed {
		all, _, err = distinct(all)
	}
	return all, damaged, err
}

// maxCheckedChunks bounds the chunks per trace that a search verifies.
const checkedPieces = 16

// flagCorrupt marks the summaries of traces with unreadable chunks. Each block is checked once.
func (s *diskStore) check(found []*stored) {
	sound := make(map[blockstore.Place]bool)
	for _, f := range found {
		for _, p := range f.places[:min(checkedPieces, len(f.places))] {
			p.Index = 0
			is, known := sound[p]
			if !known {
				is = !blockstore.Lost(s.spans.Check(p))
				sound[p] = is
			}
			if !is {
				f.row.damage()
			}
		}
	}
}

// scanPrefix visits every key with the prefix.
func each(db *pebble.DB, prefix []byte, visit func(key, value []byte) error) (err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: after(prefix)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		if err := visit(it.Key(), value); err != nil {
			return err
		}
	}
	return it.Error()
}

// get calls read with the value of key, which read must not retain, or returns ErrNotFound.
func get(r pebble.Reader, key []byte, read func([]byte) error) error {
	v, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return ErrNotFound
	}
	if err != nil {
		return err
	}
	return errors.Join(read(v), closer.Close())
}
