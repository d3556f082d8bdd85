package pipeline

import (
	"maps"
	"slices"
	"unicode/utf8"

	"cel.dev/cel-go/common/types/ref"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/expr"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// assignment sets an attribute to the value of an expression.
type assignment struct {
	key   string
	value *expr.Program
}

// fieldValue sets a field to the value of an expression.
type fieldValue struct {
	expr.Field
	value *expr.Program
}

// assignments compiles the attributes that t sets.
func (c *compiler) assignments(s otlp.Signal, t *transform, cfg map[string]string, f *configErrors) (all []assignment) {
	if !f.checkLen(len(cfg), maxEntries) {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(cfg)) {
		at := f.at("[%q]", key)
		checkKey(key, at)
		if _, both := t.deleted.exact[key]; both {
			at.add("key cannot be both set and deleted")
		}
		value, err := c.env.Value(s, t.on, cfg[key], nil)
		if err != nil {
			at.add("%w", err)
		}
		all = append(all, assignment{key, value})
	}
	return all
}

func checkKey(key string, f *configErrors) {
	if key == "" || len(key) > maxKey || !utf8.ValidString(key) {
		f.add("%d bytes, want 1 to %d of UTF-8", len(key), maxKey)
	}
}

// fields compiles the fields that a transform sets.
func (c *compiler) fields(s otlp.Signal, on expr.Target, cfg map[string]string, f *configErrors) (all []fieldValue) {
	known := expr.Fields(s, on)
	for _, name := range slices.Sorted(maps.Keys(cfg)) {
		field, ok := known[name]
		if !ok {
			f.at("%s", name).add("field cannot be set; settable fields: %s", oneOf(known))
			continue
		}
		value, err := c.env.Value(s, on, cfg[name], field.Type)
		if err != nil {
			f.at("%s", name).add("%w", err)
		}
		all = append(all, fieldValue{field, value})
	}
	return all
}

// pair is an attribute key and its encoded KeyValue.
type pair struct {
	key string
	raw []byte
}

// pairs evaluates the attributes to set. Entries of set override those of merge, and expressions
// that fail are skipped.
func (t *transform) pairs(r *run) (pairs []pair, ok bool) {
	pairs = make([]pair, 0, len(t.set))
	if t.merged != nil {
		entries, ok := r.encoded(t.merged, expr.Entries)
		if !ok {
			return nil, false
		}
		for c := record.NewCursor(entries); c.Next(); {
			key, _ := record.Pair(c.Value)
			pairs = append(pairs, pair{string(key), c.Value})
		}
	}
	merged := len(pairs)
	for i := range t.set {
		to := &t.set[i]
		v, ok := r.encoded(to.value, expr.Encode)
		if !ok {
			return nil, false
		}
		if v == nil {
			continue
		}
		built := pair{to.key, record.AppendPair(nil, to.key, v)}
		if at := find(pairs[:merged], to.key); at >= 0 {
			pairs[at] = built
		} else {
			pairs = append(pairs, built)
		}
	}
	return pairs, r.charge(int64(merged))
}

// find returns the index of key, or -1.
func find(pairs []pair, key string) int {
	return slices.IndexFunc(pairs, func(p pair) bool { return p.key == key })
}

// values evaluates and encodes the fields to set. An expression that fails yields nil.
func (t *transform) values(r *run) (values [][]byte, ok bool) {
	values = make([][]byte, len(t.fields))
	for i := range t.fields {
		if values[i], ok = r.encoded(t.fields[i].value, t.fields[i].Encode); !ok {
			return nil, false
		}
	}
	return values, true
}

// encoded evaluates and encodes p for the bound item. value is nil only on failure, and ok is false
// if a limit was reached.
func (r *run) encoded(p *expr.Program, encode func(ref.Val) ([]byte, error)) (value []byte, ok bool) {
	v, steps, err := p.Eval(&r.view)
	if err == nil {
		value, err = encode(v)
	}
	if !r.chargeEval(steps+int64(len(value)/bytesPerStep), err) {
		return nil, false
	}
	if err == nil && value == nil {
		value = []byte{}
	}
	return value, true
}
