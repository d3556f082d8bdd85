package promapi

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/triflow/triflow/pkg/membudget"
)

// responseCopies is the memory of a response relative to its size: the result, its encoded parts, and the copies that
// carry them to the gateway.
const responseCopies = 4

// reserveResponse reserves the memory of a response of the given size.
func reserveResponse(ctx context.Context, bytes int) error {
	return membudget.Reserve(ctx, responseCopies*int64(bytes))
}

// encodeList returns prefix, a JSON array of elements, and suffix. Unlike json.Marshal, it reserves memory as the
// response grows, and stops when ctx is done.
func encodeList[T any](ctx context.Context, prefix string, elements []T, suffix string) (json.RawMessage, error) {
	comma := []byte(",")

	parts := [][]byte{[]byte(prefix + "[")}

	size := 0

	for i := range elements {
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		encoded, err := json.Marshal(elements[i])
		if err != nil {
			return nil, err
		}

		size += len(encoded)
		if err := reserveResponse(ctx, size); err != nil {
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
