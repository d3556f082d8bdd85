package control

import (
	"bytes"
	"fmt"

	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// checkFlags appends a conflict if spans disagree on the sampled flag, ignoring spans without
// flags. unsampled reports that at least one span has flags and none is sampled.
func checkFlags(t Trace, faults []Fault) (_ []Fault, unsampled bool) {
	yes, no := tree.None, tree.None // first sampled and first unsampled span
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
			return append(faults, conflict(t, SampledFlags, yes+no-i, i, "the sampled flags disagree")), false
		}
	}
	return faults, no != tree.None
}

// checkThresholds appends a conflict if two spans have different tracestate randomness or a sampled
// span fails its own threshold. Different thresholds are valid in consistent probability sampling.
func checkThresholds(t Trace, faults []Fault) []Fault {
	var state []byte
	var current, first sampling
	firstSpan := tree.None // first span with explicit randomness
	for _, i := range t.Tree().Order {
		s := t.State(i)
		if len(s) == 0 || bytes.Equal(s, state) { // most traces have a single tracestate
			continue
		}

		state, current = s, parseSampling(s)
		switch {
		case !current.hasRandomness:
			current.r = threshold.TraceIDRandomness(t.ID())
		case firstSpan == tree.None:
			first, firstSpan = current, i
		case current.r != first.r:
			return append(faults, conflict(t, RandomnessDiffers, firstSpan, i, fmt.Sprintf("trace randomness differs: %v and %v", first.r, current.r)))
		}
		if current.hasThreshold && !current.t.Keeps(current.r) && t.Flags(i)&flagSampled != 0 {
			return append(faults, conflict(t, BelowThreshold, tree.None, i, fmt.Sprintf("sampled although threshold %v rejects randomness %v", current.t, current.r)))
		}
	}
	return faults
}

// conflict returns a fault for span b contradicting span a, or itself if a is tree.None.
func conflict(t Trace, cause Cause, a, b int32, reason string) Fault {
	f := Fault{Cause: cause, Location: Location{Service: t.ServiceID(b), Operation: string(t.Name(b))}, Trace: t.ID()}
	if a == tree.None {
		f.Spans = ids(t, []int32{b})
		f.Detail = fmt.Sprintf("%s %s: %s", f.Service, f.Operation, reason)
		return f
	}

	f.Client, f.Spans = t.ServiceID(a), ids(t, []int32{a, b})
	f.Detail = fmt.Sprintf("%s %s and %s %s: %s", f.Client, t.Name(a), f.Service, f.Operation, reason)
	return f
}

// sampling is the `ot` member of a tracestate.
type sampling struct {
	t                           threshold.Threshold
	r                           threshold.Randomness
	hasThreshold, hasRandomness bool
}

// parseSampling extracts th and rv from a tracestate such as "ot=th:c;rv:6e6d1a75832a2f", ignoring
// malformed values. It does not allocate.
func parseSampling(state []byte) (s sampling) {
	for len(state) > 0 {
		var member, field []byte
		member, state, _ = bytes.Cut(state, []byte{','})
		ot, ok := bytes.CutPrefix(bytes.TrimSpace(member), []byte("ot="))
		for ok && len(ot) > 0 {
			field, ot, _ = bytes.Cut(ot, []byte{';'})
			key, value, _ := bytes.Cut(bytes.TrimSpace(field), []byte{':'})
			v, good := parseHex(value)

			switch string(key) {
			case "th":
				s.t, s.hasThreshold = threshold.Threshold(v), good
			case "rv":
				s.r, s.hasRandomness = threshold.Randomness(v), good && len(value) == threshold.Digits
			}
		}
	}
	return s
}

// parseHex parses 1 to 14 lower-case hex digits, padded with zeros on the right.
func parseHex(s []byte) (v uint64, ok bool) {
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
