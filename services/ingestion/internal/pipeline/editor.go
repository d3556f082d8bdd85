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
func (a *messageEditor) each(decide func(key, pair []byte) ([]byte, editAction)) {
	s := record.Splice{Message: a.message}
	c := record.NewCursor(a.message)
	for c.Next() {
		if !c.Is(a.shape.Attributes) {
			continue
		}
		key, _ := record.Pair(c.Value)
		v, action := decide(key, c.Value)
		a.steps += 1 + int64(len(v)/bytesPerStep)
		applyEdit(&s, &c.Field, v, action)
	}
	a.malformed = a.malformed || c.Err() != nil
	a.update(s.Result())
}

func (a *messageEditor) update(message []byte, changed bool) {
	a.message, a.changed = message, a.changed || changed
}

// rename renames attributes simultaneously, overwriting existing ones. The first of duplicate keys
// wins.
func (a *messageEditor) rename(names map[string]string) {
	if len(names) == 0 {
		return
	}
	taken := map[string]bool{}
	a.each(func(key, _ []byte) ([]byte, editAction) {
		if to, ok := names[string(key)]; ok {
			taken[to] = false
		}
		return nil, unchanged
	})
	if len(taken) == 0 {
		return
	}
	a.each(func(key, pair []byte) ([]byte, editAction) {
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
func (a *messageEditor) remove(deleted, kept *keySet) {
	if !deleted.nonEmpty() && kept == nil {
		return
	}
	a.each(func(key, _ []byte) ([]byte, editAction) {
		if deleted.contains(key) || kept != nil && !kept.contains(key) {
			a.dropped++
			return nil, removed
		}
		return nil, unchanged
	})
}

// set replaces or appends attributes.
func (a *messageEditor) set(pairs []pair) {
	if len(pairs) == 0 {
		return
	}
	written := make([]bool, len(pairs))
	a.each(func(key, pair []byte) ([]byte, editAction) {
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
			s := record.Splice{Message: a.message}
			extended = s.End()
		}
		extended = record.AppendBytes(extended, a.shape.Attributes, p.raw)
	}
	if extended != nil {
		a.update(extended, true)
	}
}

// addDropped adds to the dropped count in field num, unless num is 0.
func (a *messageEditor) addDropped(num protowire.Number, dropped uint64) {
	if dropped == 0 || num == 0 {
		return
	}
	total := dropped
	for c := record.NewCursor(a.message); c.Next(); {
		if c.Num == num && c.Type == protowire.VarintType {
			total = dropped + uint64(uint32(c.Bits))
		}
	}
	a.field(num, protowire.VarintType, protowire.AppendVarint(protowire.AppendTag(nil, num, protowire.VarintType), min(total, math.MaxUint32)))
}

// put sets a field to its encoded value. A nil value leaves it unchanged.
func (a *messageEditor) put(f *expr.Field, value []byte) {
	if value == nil {
		return
	}
	if f.Within == 0 {
		a.field(f.Num, f.Wire, value)
		return
	}
	// Protobuf merges repeated occurrences of a message, which equals concatenating them.
	inner := messageEditor{}
	for c := record.NewCursor(a.message); c.Next(); {
		if c.Is(f.Within) {
			inner.message = append(inner.message, c.Value...)
		}
	}
	inner.field(f.Num, f.Wire, value)
	if inner.changed {
		a.field(f.Within, protowire.BytesType, record.AppendBytes(nil, f.Within, inner.message))
	}
}

// field replaces field num with an encoded field. An empty one resets it to the zero value.
func (a *messageEditor) field(num protowire.Number, wire protowire.Type, field []byte) {
	s := record.Splice{Message: a.message}
	var last []byte
	n := 0
	for c := record.NewCursor(a.message); c.Next(); {
		if c.Num == num && c.Type == wire {
			n, last = n+1, c.Raw()
			s.Remove(&c.Field)
		}
	}
	a.steps += 1 + int64(len(field)/bytesPerStep)
	if n <= 1 && bytes.Equal(last, field) {
		return
	}
	a.message, a.changed = append(s.End(), field...), true
}
