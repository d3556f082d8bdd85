package control

import (
	"bytes"
	"fmt"

	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// flags appends a conflict if one span says that the trace is sampled and another that it is not. A span that carries no
// flags says neither. unsampled tells that nobody says "sampled" and somebody "not".
func flags(t Trace, faults []Fault) (_ []Fault, unsampled bool) {
	yes, no := tree.None, tree.None // the first to say so
	for _, i := range t.Tree().Order {
		switch f := t.Flags(i); {
		case f&flagSampled != 0:
			if yes == tree.None {
				yes = i
			}
		case f&flagRemoteKnown != 0 && no == tree.None:
			no = i
		}
		if yes != tree.None && no != tree.None {
			return append(faults, conflict(t, SampledFlags, yes+no-i, i, "one says that the trace is sampled, the other that it is not")), false
		}
	}
	return faults, no != tree.None
}

// thresholds appends a conflict if what samplers wrote into tracestate cannot be of one trace: its randomness is not the
// same for two spans, or a span was sampled whose threshold rejects it. Different thresholds are no conflict: with
// consistent probability a sampler may keep less than the one before it.
func thresholds(t Trace, faults []Fault) []Fault {
	var state []byte
	var now, first sampling
	said := tree.None // the span that first was in
	for _, i := range t.Tree().Order {
		s := t.State(i)
		if len(s) == 0 || bytes.Equal(s, state) { // most traces have one state
			continue
		}
		state, now = s, parseSampling(s)
		switch {
		case !now.random:
			now.r = threshold.OfTrace(t.ID())
		case said == tree.None:
			first, said = now, i
		case now.r != first.r:
			return append(faults, conflict(t, RandomnessDiffers, said, i, fmt.Sprintf("for one the randomness of the trace is %v, for the other %v", first.r, now.r)))
		}
		if now.limited && !now.t.Keeps(now.r) && t.Flags(i)&flagSampled != 0 {
			return append(faults, conflict(t, BelowThreshold, tree.None, i, fmt.Sprintf("it was sampled though its threshold %v rejects the randomness %v", now.t, now.r)))
		}
	}
	return faults
}

// conflict tells that span b contradicts an earlier one, a, or itself where a is tree.None.
func conflict(t Trace, cause Cause, a, b int32, why string) Fault {
	f := Fault{Cause: cause, Place: Place{Service: t.Service(b), Operation: string(t.Name(b))}, Trace: t.ID()}
	if a == tree.None {
		f.Spans = ids(t, []int32{b})
		f.Detail = fmt.Sprintf("%s %s: %s", f.Service, f.Operation, why)
		return f
	}
	f.Client, f.Spans = t.Service(a), ids(t, []int32{a, b})
	f.Detail = fmt.Sprintf("%s %s and %s %s: %s", f.Client, t.Name(a), f.Service, f.Operation, why)
	return f
}

// sampling is the `ot` member of a tracestate.
type sampling struct {
	t               threshold.Threshold
	r               threshold.Randomness
	limited, random bool // t and r were given
}

// parseSampling reads `th` and `rv` as they are in "ot=th:c;rv:6e6d1a75832a2f". What is malformed was not given. It
// allocates nothing.
func parseSampling(state []byte) (s sampling) {
	for len(state) > 0 {
		var member, field []byte
		member, state, _ = bytes.Cut(state, []byte{','})
		ot, ok := bytes.CutPrefix(bytes.TrimSpace(member), []byte("ot="))
		for ok && len(ot) > 0 {
			field, ot, _ = bytes.Cut(ot, []byte{';'})
			key, value, _ := bytes.Cut(bytes.TrimSpace(field), []byte{':'})
			v, good := digits(value)
			switch string(key) {
			case "th":
				s.t, s.limited = threshold.Threshold(v), good
			case "rv":
				s.r, s.random = threshold.Randomness(v), good && len(value) == threshold.Digits
			}
		}
	}
	return s
}

// digits reads 1 to 14 lower-case hex digits, to be continued with zeros.
func digits(s []byte) (v uint64, ok bool) {
	for _, c := range s {
		switch {
		case '0' <= c && c <= '9':
			v = v<<4 | uint64(c-'0')
		case 'a' <= c && c <= 'f':
			v = v<<4 | uint64(c-'a'+10)
		default:
			return 0, false
		}
	}
	return v << (4 * max(threshold.Digits-len(s), 0)), len(s) >= 1 && len(s) <= threshold.Digits
}
