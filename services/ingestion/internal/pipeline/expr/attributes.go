package expr

import (
	"fmt"
	"reflect"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// Attributes is a CEL map over the encoded KeyValues in one field of a message. Each lookup scans
// the message, and the first of duplicate keys wins.
type Attributes struct {
	message []byte
	num     protowire.Number
	owner   *Record // charged for scanning
}

var _ traits.Mapper = (*Attributes)(nil)

// pairs calls f with each key and encoded AnyValue until f returns false.
func (a *Attributes) pairs(f func(key, value []byte) bool) {
	n := 0
	for c := record.NewCursor(a.message); c.Next(); {
		if !c.Is(a.num) {
			continue
		}
		n++
		if k, v := record.Pair(c.Value); !f(k, v) {
			break
		}
	}
	a.owner.cost += int64(n / pairsPerStep)
}

// Find returns the value for key.
func (a *Attributes) Find(key ref.Val) (found ref.Val, ok bool) {
	k, isText := key.(types.String)
	if !isText {
		return types.MaybeNoSuchOverloadErr(key), false
	}
	a.pairs(func(name, raw []byte) bool {
		if ok = string(name) == string(k); ok {
			found = value(raw, a.owner)
		}
		return !ok
	})
	return found, ok
}

// Get returns the value for key, or a CEL error.
func (a *Attributes) Get(key ref.Val) ref.Val {
	v, ok := a.Find(key)
	switch {
	case ok:
		return v
	case v != nil:
		return v
	}
	return types.NewErr("no such key: %v", key)
}

// Contains reports whether key is present.
func (a *Attributes) Contains(key ref.Val) ref.Val {
	v, ok := a.Find(key)
	if !ok && v != nil {
		return v
	}
	return types.Bool(ok)
}

// Size returns the number of distinct keys.
func (a *Attributes) Size() ref.Val { return types.Int(len(a.keys())) }

func (a *Attributes) keys() (keys []string) {
	seen := map[string]bool{}
	a.pairs(func(k, _ []byte) bool {
		if !seen[string(k)] {
			seen[string(k)] = true
			keys = append(keys, string(k))
		}
		return true
	})
	return keys
}

// Iterator iterates over the keys in wire order.
func (a *Attributes) Iterator() traits.Iterator {
	return types.NewStringList(types.DefaultTypeAdapter, a.keys()).(traits.Iterable).Iterator()
}

// Equal compares key by key.
func (a *Attributes) Equal(other ref.Val) ref.Val {
	o, ok := other.(traits.Mapper)
	if !ok {
		return types.False
	}
	keys := a.keys()
	if o.Size() != types.Int(len(keys)) {
		return types.False
	}
	for _, k := range keys {
		mine, _ := a.Find(types.String(k))
		theirs, ok := o.Find(types.String(k))
		if !ok || types.Equal(mine, theirs) != types.True {
			return types.False
		}
	}
	return types.True
}

// Type implements ref.Val.
func (a *Attributes) Type() ref.Type { return types.MapType }

// Value implements ref.Val.
func (a *Attributes) Value() any { return a }

// ConvertToNative implements ref.Val. It always fails.
func (a *Attributes) ConvertToNative(t reflect.Type) (any, error) {
	return nil, fmt.Errorf("cannot convert attributes to %s", t)
}

// ConvertToType implements ref.Val.
func (a *Attributes) ConvertToType(t ref.Type) ref.Val {
	switch t {
	case types.MapType:
		return a
	case types.TypeType:
		return types.MapType
	}
	return types.NewErr("cannot convert attributes to %s", t.TypeName())
}

// keysOf returns the keys of m: in wire order for Attributes, and sorted otherwise.
func keysOf(m traits.Mapper) ([]string, error) {
	if a, ok := m.(*Attributes); ok {
		return a.keys(), nil
	}
	var keys []string
	for it := m.Iterator(); it.HasNext() == types.True; {
		k, ok := it.Next().(types.String)
		if !ok {
			return nil, fmt.Errorf("map keys must be strings")
		}
		keys = append(keys, string(k))
	}
	slices.Sort(keys)
	return keys, nil
}
