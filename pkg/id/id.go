// Package id defines trace and span ID types and generates time-ordered record IDs.
package id

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"time"
)

// Trace is a W3C trace ID. The zero value is invalid.
type Trace [16]byte

// Span is a W3C span ID. The zero value is invalid, or means no parent.
type Span [8]byte

// ParseTrace parses 32 hex digits in either case. It rejects an all-zero ID.
func ParseTrace(s string) (Trace, error) {
	var t Trace
	if err := parse(t[:], s); err != nil {
		return Trace{}, err
	}
	return t, nil
}

// ParseSpan parses 16 hex digits in either case. It rejects an all-zero ID.
func ParseSpan(s string) (Span, error) {
	var p Span
	if err := parse(p[:], s); err != nil {
		return Span{}, err
	}
	return p, nil
}

func parse(dst []byte, s string) error {
	if len(s) != 2*len(dst) {
		return fmt.Errorf("%d characters, want %d hex digits", len(s), 2*len(dst))
	}
	if _, err := hex.Decode(dst, []byte(s)); err != nil {
		return fmt.Errorf("%q, want %d hex digits", s, 2*len(dst))
	}

	for _, b := range dst {
		if b != 0 {
			return nil
		}
	}
	return fmt.Errorf("all zero, want a valid ID")
}

// String returns 32 lowercase hex digits.
func (t Trace) String() string { return hex.EncodeToString(t[:]) }

// IsZero reports whether t is unset.
func (t Trace) IsZero() bool { return t == Trace{} }

// Compare orders trace IDs like bytes.Compare.
func (t Trace) Compare(u Trace) int {
	a, b := binary.BigEndian.Uint64(t[:8]), binary.BigEndian.Uint64(u[:8])
	if a == b {
		a, b = binary.BigEndian.Uint64(t[8:]), binary.BigEndian.Uint64(u[8:])
	}

	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

// String returns 16 lowercase hex digits.
func (s Span) String() string { return hex.EncodeToString(s[:]) }

// IsZero reports whether s is unset.
func (s Span) IsZero() bool { return s == Span{} }

// New returns an ID that sorts lexically by time: a UTC timestamp with millisecond precision,
// followed by random in hex.
func New(now time.Time, random uint32) string {
	return fmt.Sprintf("%s-%08x", now.UTC().Format("20060102T150405.000"), random)
}
