package pipeline

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"math"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/truncate"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// Salt length limits in bytes.
const (
	minSalt = 16
	maxSalt = 1 << 10
)

// hasher replaces values with their hex HMAC-SHA-256. Equal values remain correlatable under the
// same salt, but cannot be brute-forced without it.
type hasher struct {
	keySet
	salt []byte
}

func (c *compiler) hasher(cfg *hashConfig, f *configErrors) *hasher {
	if cfg == nil {
		return nil
	}
	h := &hasher{keySet: newKeySet(cfg.Keys, f.at("keys"))}
	if len(cfg.Keys) == 0 {
		f.at("keys").add("must not be empty")
	}
	salt, set := c.lookup(cfg.SaltEnv)
	if !set {
		salt = ""
	}
	if len(salt) < minSalt || len(salt) > maxSalt {
		f.at("salt_env").add("%d bytes in environment variable %q, want %d to %d", len(salt), cfg.SaltEnv, minSalt, maxSalt)
	}
	h.salt = []byte(salt)
	return h
}

// truncator limits the length of string and bytes values.
type truncator struct {
	keySet
	bytes int
}

func newTruncator(cfg *truncateConfig, f *configErrors) *truncator {
	if cfg == nil {
		return nil
	}
	if cfg.Bytes < 1 || cfg.Bytes > maxConfigBytes {
		f.at("bytes").add("%d, want 1 to %d", cfg.Bytes, maxConfigBytes)
	}
	if cfg.Keys == nil {
		cfg.Keys = []string{"*"}
	}
	return &truncator{newKeySet(cfg.Keys, f.at("keys")), cfg.Bytes}
}

func (e *messageEditor) hash(h *hasher) {
	if h != nil {
		e.mapLeaves(&h.keySet, h.leaf)
	}
}

func (h *hasher) leaf(f *record.Field) ([]byte, bool) {
	text, ok := leafText(f)
	if !ok {
		return nil, false
	}
	mac := hmac.New(sha256.New, h.salt)
	mac.Write(text)
	f.Num = record.ValueString
	return hex.AppendEncode(nil, mac.Sum(nil)), true
}

// leafText formats a scalar value.
func leafText(f *record.Field) ([]byte, bool) {
	switch {
	case f.Is(record.ValueString), f.Is(record.ValueBytes):
		return f.Value, true
	case f.Num == record.ValueBool && f.Type == protowire.VarintType:
		return strconv.AppendBool(nil, f.Bits != 0), true
	case f.Num == record.ValueInt && f.Type == protowire.VarintType:
		return strconv.AppendInt(nil, int64(f.Bits), 10), true
	case f.Num == record.ValueDouble && f.Type == protowire.Fixed64Type:
		return strconv.AppendFloat(nil, math.Float64frombits(f.Bits), 'g', -1, 64), true
	}
	return nil, false
}

func (e *messageEditor) truncate(c *truncator) {
	if c != nil {
		e.mapLeaves(&c.keySet, c.leaf)
	}
}

func (t *truncator) leaf(f *record.Field) ([]byte, bool) {
	switch {
	case len(f.Value) <= t.bytes:
		return nil, false
	case f.Is(record.ValueString):
		return truncate.Prefix(f.Value, t.bytes), true
	case f.Is(record.ValueBytes):
		return f.Value[:t.bytes], true
	}
	return nil, false
}

// mapLeaves applies leaf to the scalars of the selected attributes, including those nested in
// arrays and maps. leaf may set f.Num to change the value's type.
func (e *messageEditor) mapLeaves(selected *keySet, leaf func(f *record.Field) ([]byte, bool)) {
	e.each(func(key, pair []byte) ([]byte, editAction) {
		if !selected.contains(key) {
			return nil, unchanged
		}
		return e.within(pair, record.PairValue, 0, leaf)
	})
}

// within applies leaf to the AnyValues in field num of message.
func (e *messageEditor) within(message []byte, num protowire.Number, depth int, leaf func(f *record.Field) ([]byte, bool)) ([]byte, editAction) {
	s := record.Splice{Message: message}
	c := record.NewCursor(message)
	for c.Next() {
		if c.Is(num) {
			v, action := e.value(c.Value, depth+1, leaf)
			applyEdit(&s, &c.Field, v, action)
		}
	}
	e.malformed = e.malformed || c.Err() != nil || depth > otlp.MaxDepth
	if v, changed := s.Result(); changed {
		return v, replaced
	}
	return nil, unchanged
}

// value applies leaf to an AnyValue recursively.
func (e *messageEditor) value(raw []byte, depth int, leaf func(f *record.Field) ([]byte, bool)) ([]byte, editAction) {
	if depth > otlp.MaxDepth {
		e.malformed = true
		return nil, unchanged
	}
	s := record.Splice{Message: raw}
	c := record.NewCursor(raw)
	for c.Next() {
		f := c.Field
		switch {
		case f.Is(record.ValueArray):
			v, action := e.within(f.Value, record.ListElement, depth, leaf)
			applyEdit(&s, &f, v, action)
		case f.Is(record.ValueMap):
			v, action := e.entries(f.Value, depth, leaf)
			applyEdit(&s, &f, v, action)
		default:
			if v, ok := leaf(&f); ok {
				e.steps += int64(len(f.Value) / bytesPerStep)
				s.Replace(&f, v)
			}
		}
	}
	e.malformed = e.malformed || c.Err() != nil
	if v, changed := s.Result(); changed {
		return v, replaced
	}
	return nil, unchanged
}

// entries applies leaf to the values of a KeyValueList.
func (e *messageEditor) entries(raw []byte, depth int, leaf func(f *record.Field) ([]byte, bool)) ([]byte, editAction) {
	s := record.Splice{Message: raw}
	c := record.NewCursor(raw)
	for c.Next() {
		if c.Is(record.ListElement) {
			v, action := e.within(c.Value, record.PairValue, depth, leaf)
			applyEdit(&s, &c.Field, v, action)
		}
	}
	e.malformed = e.malformed || c.Err() != nil
	if v, changed := s.Result(); changed {
		return v, replaced
	}
	return nil, unchanged
}
