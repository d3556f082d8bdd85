package sampler

import (
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/trace"
)

// The OpenTelemetry tracestate entry is an unordered, semicolon-separated list of key:value pairs
// of at most maxLength characters.
const (
	otKey     = "ot"
	keyTh     = "th"
	keyRv     = "rv"
	maxLength = 256
)

// parseRandomness returns the rv value of an ot entry if it is exactly 14 lowercase hex digits.
func parseRandomness(ot string) (randomness, bool) {
	for pair := range strings.SplitSeq(ot, ";") {
		key, value, _ := strings.Cut(pair, ":")
		if key != keyRv {
			continue
		}
		if len(value) != digits || strings.Trim(value, "0123456789abcdef") != "" {
			return 0, false
		}

		r, err := strconv.ParseUint(value, 16, 64)
		return randomness(r), err == nil
	}
	return 0, false
}

// withThreshold sets th. If the entry would exceed maxLength, trailing keys other than rv are
// dropped.
func withThreshold(state trace.TraceState, th string) trace.TraceState {
	kept := otherPairs(state.Get(otKey))
	for {
		value := strings.Join(append([]string{keyTh + ":" + th}, kept...), ";")
		if len(value) <= maxLength {
			next, err := state.Insert(otKey, value)
			if err != nil {
				// The incoming value was invalid and cannot be propagated.
				return state.Delete(otKey)
			}
			return next
		}

		kept = withoutLast(kept)
	}
}

// withoutThreshold removes th, and the ot entry if it becomes empty.
func withoutThreshold(state trace.TraceState) trace.TraceState {
	ot := state.Get(otKey)
	kept := otherPairs(ot)
	value := strings.Join(kept, ";")
	switch {
	case value == ot:
		return state
	case value == "":
		return state.Delete(otKey)
	}

	next, err := state.Insert(otKey, value)
	if err != nil {
		return state.Delete(otKey)
	}
	return next
}

// otherPairs returns the pairs of an ot entry except th.
func otherPairs(ot string) []string {
	var kept []string
	for pair := range strings.SplitSeq(ot, ";") {
		if key, _, _ := strings.Cut(pair, ":"); key != keyTh && pair != "" {
			kept = append(kept, pair)
		}
	}
	return kept
}

// withoutLast removes the last pair other than rv.
func withoutLast(pairs []string) []string {
	for i := len(pairs) - 1; i >= 0; i-- {
		if !strings.HasPrefix(pairs[i], keyRv+":") {
			return append(append([]string{}, pairs[:i]...), pairs[i+1:]...)
		}
	}
	return nil // th and a valid rv take only 35 characters, so this rv is invalid
}
