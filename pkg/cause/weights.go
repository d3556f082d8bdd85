package cause

import (
	_ "embed"
	"encoding/json"
	"sync"
)

// weightsFile has the weight of each feature. Only "make fit" writes it.
//
//go:embed weights.json
var weightsFile []byte

// Weights returns the natural logarithm of the factor by which a score of 1 multiplies the odds of a candidate, by feature. The
// caller must not modify the result.
var Weights = sync.OnceValue(func() (weights map[string]float64) {
	if err := json.Unmarshal(weightsFile, &weights); err != nil {
		panic(err) // the file is a part of the binary
	}

	return weights
})
