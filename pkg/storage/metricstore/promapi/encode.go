package promapi

import (
	"context"
	"encoding/json"
	"slices"
)

// encodeList returns prefix, a JSON array of elements, and suffix. Unlike json.Marshal, it stops when ctx is
// done, so that a large response can be interrupted before it exhausts the memory.
func encodeList[T any](ctx context.Context, prefix string, elements []T, suffix string) (json.RawMessage, error) {
	comma := []byte(",")

	parts := [][]byte{[]byte(prefix + "[")}

	for i := range elements {
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		encoded, err := json.Marshal(elements[i])
		if err != nil {
			return nil, err
		}

		if i > 0 {
			parts = append(parts, comma)
		}

		parts = append(parts, encoded)
	}

	parts = append(parts, []byte("]"+suffix))
	return slices.Concat(parts...), nil
}
