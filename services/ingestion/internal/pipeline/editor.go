package pipeline

import (
	"bytes"
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/services/ingestion/internal/pipeline/expr"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// messageEditor applies successive edits to the attributes and fields of an encoded message.
type messageEditor struct {
	message   []byte
	shape     *record.Shape
	changed   bool
	dropped   uint64 // number of attributes removed
	steps     int64
	malformed bool
}

// each applies decide to the encoded KeyValue of every attribute.
func (e *messageEditor) each(decide func(key, pair []byte) ([]byte, editAction)) {
	s := record.Splice{Message: e.message}
	c := record.NewCursor(e.message)
	for c.Next() {
		if !c.Is(e.shape.Attributes) {
			continue
		}
		key, _ := record.Pair(c.Value)
		v, action := decide(key, c.Value)
		e.steps += 1 + int64(len(v)/bytesPerStep)
		applyEdit(&s, &c.Field, v, action)
	}
	e.malformed = e.malformed || c.Err() != nil
	e.update(s.Result())
}

func (e *messageEditor) update(message []byte, changed bool) {
	e.message, e.changed = message, e.changed || changed
}

// rename renames attributes simultaneously, overwriting existing ones. The first of duplicate keys
// wins.
func (e *messageEditor) rename(names map[string]string) {
	if len(names) == 0 {
		return
	}
	taken := map[string]bool{}
	e.each(func(key, _ []byte) ([]byte, editAction) {
		if to, ok := names[string(key)]; ok {
			taken[to] = false
		}
		return nil, unchanged
	})
	if len(taken) == 0 {
		return
	}
	e.each(func(key, pair []byte) ([]byte, editAction) {
		if to, ok := names[string(key)]; ok {
			if taken[to] {
				return nil, removed
			}
			taken[to] = true
			return record.Rename(pair, to), replaced
		}
		if _, ok := taken[string(key)]; ok {
			return nil, removed
		}
		return nil, unchanged
	})
}

// remove removes the attributes that are in deleted, or missing from a non-nil kept.
func (e *messageEditor) remove(deleted, kept *keySet) {
	if !deleted.nonEmpty() && kept == nil {
		return
	}
	e.each(func(key, _ []byte) ([]byte, editAction) {
		if deleted.contains(key) || kept != nil && !kept.contains(key) {
			e.dropped++
			return nil, removed
		}
		return nil, unchanged
	})
}

// set replaces or appends attributes.
func (e *messageEditor) set(pairs []pair) {
	if len(pairs) == 0 {
		return
	}
	written := make([]bool, len(pairs))
	e.each(func(key, pair []byte) ([]byte, editAction) {
		i := find(pairs, string(key))
		switch {
		case i < 0:
			return nil, unchanged
		case written[i]:
			return nil, removed
		}
		written[i] = true
		if bytes.Equal(pair, pairs[i].raw) {
			return nil, unchanged
		}
		return pairs[i].raw, replaced
	})
	var extended []byte
	for i, p := range pairs {
		if written[i] {
			continue
		}
		if extended == nil {
			s := record.Splice{Message: e.message}
			extended = s.End()
		}
		extended = record.AppendBytes(extended, e.shape.Attributes, p.raw)
	}
	if extended != nil {
		e.update(extended, true)
	}
}

// addDropped adds to the dropped count in field num, unless num is 0.
func (e *messageEditor) addDropped(num protowire.Number, dropped uint64) {
	if dropped == 0 || num == 0 {
		return
	}
	total := dropped
	for c := record.NewCursor(e.message); c.Next(); {
		if c.Num == num && c.Type == protowire.VarintType {
			total = dropped + uint64(uint32(c.Bits))
		}
	}
	e.field(num, protowire.VarintType, protowire.AppendVarint(protowire.AppendTag(nil, num, protowire.VarintType), min(total, math.MaxUint32)))
}

// put sets a field to its encoded value. A nil value leaves it unchanged.
func (e *messageEditor) put(f *expr.Field, value []byte) {
	if value == nil {
		return
	}
	if f.Within == 0 {
		e.field(f.Num, f.Wire, value)
		return
	}
	// Protobuf merges repeated occurrences of a message, which equals concatenating them.
	inner := messageEditor{}
	for c := record.NewCursor(e.message); c.Next(); {
		if c.Is(f.Within) {
			inner.message = append(inner.message, c.Value...)
		}
	}
	inner.field(f.Num, f.Wire, value)
	if inner.changed {
		e.field(f.Within, protowire.BytesType, record.AppendBytes(nil, f.Within, inner.message))
	}
}

// field replaces field num with an encoded field. An empty one resets it to the zero value.
func (e *messageEditor) field(num protowire.Number, wire protowire.Type, field []byte) {
	s := record.Splice{Message: e.message}
	var last []byte
	n := 0
	for c := record.NewCursor(e.message); c.Next(); {
		if c.Num == num && c.Type == wire {
			n, last = n+1, c.Raw()
			s.Remove(&c.Field)
		}
	}
	e.steps += 1 + int64(len(field)/bytesPerStep)
	if n <= 1 && bytes.Equal(last, field) {
		return
	}
	e.message, e.changed = append(s.End(), field...), true
}
