package filter

import (
	"slices"

	"github.com/triflow/triflow/pkg/otlp"
)

// maxPathBytes is the length of the longest path that can be searched. Every path repeats the keys
// above it, so the limit bounds the cost of indexing.
const maxPathBytes = 1024

// Nested calls visit with each map entry inside the attribute key=v, at any depth, and its dotted
// path. Arrays add nothing to a path, so several values can have the same one.
func Nested(key []byte, v otlp.Value, visit func(path []byte, v otlp.Value)) {
	for element := range v.Elements {
		Nested(key, element, visit)
	}

	for name, entry := range v.Map().All {
		if len(key)+len(name) < maxPathBytes {
			path := slices.Concat(key, []byte("."), name)
			visit(path, entry)
			Nested(path, entry, visit)
		}
	}
}

// findAttribute calls test with the values of owner that have the given key or path, until it returns
// true. It reports whether there is such a value, and whether test returned true.
func findAttribute[T any](get func(T, string) (otlp.Value, bool), owner T, key string, test func(fieldValue) bool) (present, found bool) {
	if v, ok := get(owner, key); ok {
		present, found = true, test(attributeValue(v))
	}

	for i := 0; i < len(key) && !found; i++ {
		if key[i] != '.' {
			continue
		}
		if outer, ok := get(owner, key[:i]); ok {
			Nested([]byte(key[:i]), outer, func(path []byte, v otlp.Value) {
				if !found && string(path) == key {
					present, found = true, test(attributeValue(v))
				}
			})
		}
	}
	return present, found
}
