package decide

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/sampling/threshold"
)

const (
	commandVersion = 3

	kindProposals = 1
	kindLimits    = 3

	keepFlag, matchedFlag, upgradedFlag = 1, 2, 4
	// completenessShift is the bit offset of the completeness within the flags.
	completenessShift = 3

	startBytes = 4
	// MaxOutcomes is the maximum number of distinct outcomes in one Proposals.
	MaxOutcomes = 1 << 12
)

var errTruncated = errors.New("unexpected end of data")

// EncodeProposals encodes a command that applies the proposals. It does not validate them.
func EncodeProposals(now time.Time, all ...*Proposals) []byte {
	const perTrace, perOutcome = TraceBytes + 2 + startBytes, 128
	size := 16
	for _, p := range all {
		size += 16 + len(p.Tenant) + perTrace*p.Len() + perOutcome*len(p.Outcomes)
	}
	b := append(make([]byte, 0, size), commandVersion, kindProposals)
	b = binary.AppendVarint(b, now.UnixNano())
	for _, p := range all {
		b = p.append(b)
	}
	return b
}

func (p *Proposals) append(b []byte) []byte {
	b = appendText(append(b, byte(p.Kind)), p.Tenant)
	b = binary.AppendUvarint(b, p.Epoch)
	b = binary.AppendUvarint(b, uint64(len(p.Outcomes)))
	for i := range p.Outcomes {
		b = p.Outcomes[i].append(b, 0)
	}
	b = binary.AppendUvarint(b, uint64(p.Len()))
	b = append(b, p.Traces...)
	if indexBytes(len(p.Outcomes)) == 1 {
		for _, idx := range p.OutcomeIndexes {
			b = append(b, byte(idx))
		}
	} else {
		for _, idx := range p.OutcomeIndexes {
			b = binary.BigEndian.AppendUint16(b, uint16(idx))
		}
	}
	for _, start := range p.Starts {
		b = binary.BigEndian.AppendUint32(b, start)
	}
	return b
}

func (o *Outcome) append(b []byte, flags byte) []byte {
	if o.Keep {
		flags |= keepFlag
	}
	if o.Matched {
		flags |= matchedFlag
	}
	b = append(b, flags|o.Completeness<<completenessShift)
	b = binary.AppendUvarint(b, uint64(o.Threshold))
	return appendText(appendText(b, o.Policy), o.Reason)
}

// indexBytes returns the width of an index into n outcomes.
func indexBytes(n int) int {
	if n <= 1<<8 {
		return 1
	}
	return 2
}

// EncodeLimits encodes a command that sets the retention limits.
func EncodeLimits(l Limits) []byte {
	b := binary.AppendUvarint([]byte{commandVersion, kindLimits}, uint64(l.Decisions))
	return binary.AppendUvarint(b, uint64(l.Retention))
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// section is a decoded Proposals whose slices alias the command.
type section struct {
	kind           Kind
	epoch          uint64
	outcomes       []rawCause
	traces         []byte
	outcomeIndexes []byte // indexBytes per trace
	starts         []byte
}

// rawCause is a Cause whose strings alias the command.
type rawCause struct {
	keep, matched, upgraded bool
	completeness            uint8
	threshold               threshold.Threshold
	tenant, policy, reason  []byte
	epoch, term             uint64
}

func (r rawCause) cause() Cause {
	return Cause{Outcome{r.keep, r.matched, r.threshold, string(r.policy), string(r.reason), r.completeness}, string(r.tenant), r.epoch, r.term, r.upgraded}
}

func (s *section) len() int { return len(s.traces) / TraceBytes }

func (s *section) outcomeIndex(i int) int {
	if indexBytes(len(s.outcomes)) == 1 {
		return int(s.outcomeIndexes[i])
	}
	return int(binary.BigEndian.Uint16(s.outcomeIndexes[2*i:]))
}

// read decodes the next section into s, reusing its buffers.
func (s *section) read(r *reader, term uint64) {
	s.kind = Kind(r.byte())
	if s.kind > Upgrade {
		r.fail(fmt.Errorf("proposal kind must be 0 or 1, got %d", s.kind))
	}
	tenant := r.text(maxTextBytes)
	s.epoch = r.uvarint()
	n := r.uvarint()
	if n > MaxOutcomes {
		r.fail(fmt.Errorf("%d outcomes exceed the limit of %d", n, MaxOutcomes))
		return
	}
	s.outcomes = s.outcomes[:0]
	for range n {
		c := r.cause()
		c.tenant, c.epoch, c.term, c.upgraded = tenant, s.epoch, term, false
		s.outcomes = append(s.outcomes, c)
	}
	width := indexBytes(len(s.outcomes))
	traces := r.count(TraceBytes + width + startBytes)
	s.traces, s.outcomeIndexes, s.starts = r.bytes(traces*TraceBytes), r.bytes(traces*width), r.bytes(traces*startBytes)
	for i := range s.len() {
		if idx := s.outcomeIndex(i); idx >= len(s.outcomes) {
			r.fail(fmt.Errorf("outcome index %d is out of range for %d outcomes", idx, len(s.outcomes)))
			return
		}
	}
}

// reader decodes binary data. After the first error, stored in err, all reads return zero values.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) byte() byte {
	if b := r.bytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	return skip(r, v, n)
}

func (r *reader) varint() int64 {
	v, n := binary.Varint(r.rest)
	return skip(r, v, n)
}

func skip[T any](r *reader, v T, n int) T {
	if n <= 0 {
		r.fail(errTruncated)
		var zero T
		return zero
	}
	r.rest = r.rest[n:]
	return v
}

// bytes returns the next n bytes without copying.
func (r *reader) bytes(n int) []byte {
	if n < 0 || n > len(r.rest) {
		r.fail(errTruncated)
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// text reads a length-prefixed string. The limit ensures that it fits in a snapshot block.
func (r *reader) text(limit uint64) []byte {
	n := r.uvarint()
	if n > limit {
		r.fail(fmt.Errorf("string of %d bytes exceeds the limit of %d", n, limit))
		return nil
	}
	return r.bytes(int(n))
}

func (r *reader) timestamp() timestamp { return timestamp{r.varint(), r.varint()} }

func (r *reader) cause() (c rawCause) {
	flags := r.byte()
	c.keep, c.matched, c.upgraded = flags&keepFlag != 0, flags&matchedFlag != 0, flags&upgradedFlag != 0
	c.completeness = flags >> completenessShift % MaxCompleteness
	c.threshold = threshold.Threshold(r.uvarint())
	c.policy, c.reason = r.text(maxTextBytes), r.text(maxTextBytes)
	return c
}

// count reads an element count and checks it against the remaining input to bound allocations.
func (r *reader) count(itemBytes int) int {
	n := r.uvarint()
	if n > uint64(len(r.rest)/itemBytes) {
		r.fail(errTruncated)
		return 0
	}
	return int(n)
}

func (r *reader) end() {
	if len(r.rest) > 0 {
		r.fail(fmt.Errorf("%d trailing bytes", len(r.rest)))
	}
}

func (r *reader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
	r.rest = nil
}
