package threshold

import (
	"bytes"
	"iter"
)

// maxMembers is the W3C limit on tracestate list members.
const maxMembers = 32

// MaxIncoming is the highest upstream threshold that is trusted, a probability of 2^-24. A higher one
// is more likely a bug than a sampling rate, and its adjusted count of up to 2^56 would exhaust the
// precision of float64 counters.
const MaxIncoming Threshold = space - space>>24

// State is the parsed `ot` member of a W3C tracestate. Malformed values are treated as absent.
type State struct {
	Randomness Randomness
	Threshold  Threshold
	// HasRandomness and HasThreshold report the presence of `rv` and `th`.
	HasRandomness, HasThreshold bool
	// Preserve makes AppendState preserve an existing `rv`, and an existing higher `th` that is
	// consistent with the randomness.
	Preserve bool
}

// ParseState extracts the sampling state from a tracestate. It ignores a `th` above MaxIncoming.
func ParseState(tracestate []byte) State {
	var s State
	ot := otMember(tracestate)
	for key, value := range fields(ot) {
		switch string(key) {
		case "rv":
			r, err := ParseRandomness(string(value))
			s.Randomness, s.HasRandomness = r, err == nil
		case "th":
			t, err := Parse(string(value))
			if err == nil && t <= MaxIncoming {
				s.Threshold, s.HasThreshold = t, true
			}
		}
	}
	return s
}

// AppendState appends tracestate with `th` set from s, and `rv` too if s has one. The `ot` member
// moves to the front, as W3C requires for a modified member. Members beyond the limit are dropped
// from the end.
func AppendState(dst, tracestate []byte, s State) []byte {
	if s.Preserve && len(tracestate) > 0 {
		own := ParseState(tracestate)
		if own.HasRandomness {
			s.Randomness, s.HasRandomness = own.Randomness, true
		}
		if own.Threshold.Keeps(s.Randomness) {
			s.Threshold = max(s.Threshold, own.Threshold)
		}
	}

	dst = s.Threshold.append(append(dst, "ot=th:"...))
	if s.HasRandomness {
		dst = s.Randomness.append(append(dst, ";rv:"...))
	}

	ot := otMember(tracestate)
	for key, value := range fields(ot) {
		if string(key) != "th" && !(s.HasRandomness && string(key) == "rv") {
			dst = append(append(append(append(dst, ';'), key...), ':'), value...)
		}
	}

	members := 1
	for m := range list(tracestate, ',') {
		if _, ok := bytes.CutPrefix(m, []byte("ot=")); !ok && members < maxMembers {
			dst = append(append(dst, ','), m...)
			members++
		}
	}
	return dst
}

// otMember returns the value of the first `ot` member, or nil.
func otMember(tracestate []byte) []byte {
	for m := range list(tracestate, ',') {
		if ot, ok := bytes.CutPrefix(m, []byte("ot=")); ok {
			return ot
		}
	}
	return nil
}

// fields yields the keys and values of an `ot` member.
func fields(ot []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for f := range list(ot, ';') {
			if key, value, ok := bytes.Cut(f, []byte(":")); ok && !yield(key, value) {
				return
			}
		}
	}
}

// list yields the trimmed, non-empty elements of a separated list.
func list(b []byte, separator byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(b) > 0 {
			item := b
			if at := bytes.IndexByte(b, separator); at >= 0 {
				item, b = b[:at], b[at+1:]
			} else {
				b = nil
			}
			if item = bytes.Trim(item, " \t"); len(item) > 0 && !yield(item) {
				return
			}
		}
	}
}
