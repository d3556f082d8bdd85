package pipeline

import (
	"bytes"
	"strconv"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// bytesPerStep is the number of bytes searched or written that costs one step.
const bytesPerStep = 64

// maskWalker applies a mask to one message.
type maskWalker struct {
	*mask
	path      []byte // dotted path of the enclosing map; empty at the top level
	depth     int
	pairs     int64
	searched  int64 // bytes
	malformed bool
}

func (w *maskWalker) steps() int64 { return w.pairs + w.searched/bytesPerStep }

// editAction is the change to make to a field.
type editAction uint8

const (
	unchanged editAction = iota
	replaced
	removed
)

func applyEdit(s *record.Splice, f *record.Field, value []byte, action editAction) {
	switch action {
	case replaced:
		s.Replace(f, value)
	case removed:
		s.Remove(f)
	}
}

// redact removes or replaces a matched value.
func (w *maskWalker) redact(raw []byte) ([]byte, editAction) {
	if w.remove {
		return nil, removed
	}
	if h := redactedValue(); !bytes.Equal(raw, h) {
		return h, replaced
	}
	return raw, unchanged
}

// message masks the user-supplied fields of a message.
func (w *maskWalker) message(shape *record.Shape, message []byte) ([]byte, bool) {
	s := record.Splice{Message: message}
	c := record.NewCursor(message)
	for c.Next() {
		var v []byte
		var action editAction
		switch part := shape.Part(c.Num); {
		case c.Is(shape.Attributes):
			v, action = w.pair(c.Value)
		case c.Is(shape.Body):
			v, action = w.value(c.Value, w.text)
		case c.Is(shape.Name) || c.Is(shape.Text):
			v, action = w.text(c.Value)
		case part != nil && c.Is(c.Num):
			var changed bool
			if v, changed = w.message(part, c.Value); changed {
				action = replaced
			}
		}
		applyEdit(&s, &c.Field, v, action)
	}
	w.malformed = w.malformed || c.Err() != nil
	return s.Result()
}

// pair masks a KeyValue. It redacts the value if the key or its dotted path matches, and searches
// the value otherwise.
func (w *maskWalker) pair(kv []byte) ([]byte, editAction) {
	w.pairs++
	key, _ := record.Pair(kv)
	parentLen := len(w.path)
	if parentLen > 0 {
		w.path = append(w.path, '.')
	}
	w.path = append(w.path, key...)
	defer func() { w.path = w.path[:parentLen] }()
	covered := w.contains(w.path) || parentLen > 0 && w.contains(key)
	if covered && w.remove {
		return nil, removed
	}
	s := record.Splice{Message: kv}
	c := record.NewCursor(kv)
	for c.Next() {
		if !c.Is(record.PairValue) {
			continue
		}
		var v []byte
		var action editAction
		if covered {
			v, action = w.redact(c.Value)
		} else {
			v, action = w.value(c.Value, w.search)
		}
		if action == removed {
			return nil, removed
		}
		applyEdit(&s, &c.Field, v, action)
	}
	w.malformed = w.malformed || c.Err() != nil
	v, changed := s.Result()
	if changed {
		return v, replaced
	}
	return kv, unchanged
}

// value masks an AnyValue, using text for a string.
func (w *maskWalker) value(raw []byte, text func([]byte) ([]byte, editAction)) ([]byte, editAction) {
	if w.depth > otlp.MaxDepth {
		return w.redact(raw)
	}
	w.depth++
	defer func() { w.depth-- }()
	s := record.Splice{Message: raw}
	c := record.NewCursor(raw)
	for c.Next() {
		var v []byte
		var action editAction
		switch {
		case c.Is(record.ValueString):
			if v, action = text(c.Value); action == removed {
				return w.redact(raw)
			}
		case c.Is(record.ValueBytes) && w.matches(c.Value):
			return w.redact(raw)
		case c.Num == record.ValueInt && len(w.patterns) > 0:
			if w.matches(strconv.AppendInt(nil, int64(c.Bits), 10)) {
				return w.redact(raw)
			}
		case c.Is(record.ValueArray):
			v, action = w.list(c.Value, func(element []byte) ([]byte, editAction) { return w.value(element, w.search) })
		case c.Is(record.ValueMap):
			v, action = w.list(c.Value, w.pair)
		}
		applyEdit(&s, &c.Field, v, action)
	}
	w.malformed = w.malformed || c.Err() != nil
	v, changed := s.Result()
	if changed {
		return v, replaced
	}
	return raw, unchanged
}

// list masks each element of a list or map.
func (w *maskWalker) list(raw []byte, each func([]byte) ([]byte, editAction)) ([]byte, editAction) {
	s := record.Splice{Message: raw}
	c := record.NewCursor(raw)
	for c.Next() {
		if c.Is(record.ListElement) {
			v, action := each(c.Value)
			applyEdit(&s, &c.Field, v, action)
		}
	}
	w.malformed = w.malformed || c.Err() != nil
	v, changed := s.Result()
	if changed {
		return v, replaced
	}
	return raw, unchanged
}

func (w *maskWalker) matches(text []byte) bool {
	if len(w.patterns) == 0 {
		return false
	}
	w.searched += int64(len(text))
	return matchesAny(w.patterns, text)
}

// search discards an entire string if a pattern matches.
func (w *maskWalker) search(text []byte) ([]byte, editAction) {
	if w.matches(text) {
		return nil, removed
	}
	return text, unchanged
}

// text redacts only the matches in free text. If the result still matches, it redacts everything.
func (w *maskWalker) text(text []byte) ([]byte, editAction) {
	if !w.matches(text) {
		return text, unchanged
	}
	text = w.union.ReplaceAllLiteral(text, []byte(redacted))
	if w.matches(text) {
		text = []byte(redacted)
	}
	return text, replaced
}
