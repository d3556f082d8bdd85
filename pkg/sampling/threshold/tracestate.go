package threshold

import (
	"bytes"
	"iter"
)

// maxMembers is how many members W3C allows a tracestate.
const maxMembers = 32

// State is what the `ot` member of a W3C tracestate says. What is malformed counts as not said.
type State struct {
	Randomness Randomness
	Threshold  Threshold
	// Random and Sampled tell that there is an `rv`, and a `th`.
	Random, Sampled bool
}

// ReadState reads a tracestate.
func ReadState(tracestate []byte) State {
	var s State
	ot := otMember(tracestate)
	for key, value := range fields(ot) {
		switch string(key) {
		case "rv":
			r, err := ParseRandomness(string(value))
			s.Randomness, s.Random = r, err == nil
		case "th":
			t, err := Parse(string(value))
			s.Threshold, s.Sampled = t, err == nil
		}
	}
	return s
}

// AppendState appends a tracestate that says `th` as in s, and `rv` too if s has one, and all else as before. Its `ot` member comes
// first, as W3C wants of one that was changed; where that makes one member too many, the last one goes.
func AppendState(dst, tracestate []byte, s State) []byte {
	dst = s.Threshold.append(append(dst, "ot=th:"...))
	if s.Random {
		dst = s.Randomness.append(append(dst, ";rv:"...))
	}
	ot := otMember(tracestate)
	for key, value := range fields(ot) {
		if string(key) != "th" && !(s.Random && string(key) == "rv") {
			dst = append(append(append(append(dst, ';'), key...), ':'), value...)
		}
	}
	members := 1
	for m := range list(tracestate, ',') {
		if _, is := bytes.CutPrefix(m, []byte("ot=")); !is && members < maxMembers {
			dst = append(append(dst, ','), m...)
			members++
		}
	}
	return dst
}

// otMember gives the value of the first `ot`, or nil.
func otMember(tracestate []byte) []byte {
	for m := range list(tracestate, ',') {
		if ot, is := bytes.CutPrefix(m, []byte("ot=")); is {
			return ot
		}
	}
	return nil
}

// fields yields the keys and values of an `ot` member.
func fields(ot []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for f := range list(ot, ';') {
			if key, value, is := bytes.Cut(f, []byte(":")); is && !yield(key, value) {
				return
			}
		}
	}
}

// list yields what stands between separators, without spaces around, unless it is empty.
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
