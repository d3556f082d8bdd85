package decide

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/sampling/threshold"
)

const (
	commandVersion = 2

	kindProposals = 1
	kindLimits    = 3

	keepFlag, weighedFlag, upgradedFlag = 1, 2, 4
	// completenessShift is where the completeness begins among the flags. Voters of an earlier version do not look there.
	completenessShift = 3

	startBytes = 4
	// MaxOutcomes is how many different outcomes proposals may have.
	MaxOutcomes = 1 << 12
)

var errShort = errors.New("ends too early")

// EncodeProposals makes the command that takes the decisions that are not taken yet. It does not check them.
func EncodeProposals(now time.Time, all ...*Proposals) []byte {
	const perTrace, perOutcome = TraceBytes + 2 + startBytes, 128
	size := 16
	for _, p := range all {
		size += 16 + perTrace*p.Len() + perOutcome*len(p.Outcomes)
	}
	b := append(make([]byte, 0, size), commandVersion, kindProposals)
	b = binary.AppendVarint(b, now.UnixNano())
	for _, p := range all {
		b = p.append(b)
	}
	return b
}

func (p *Proposals) append(b []byte) []byte {
	b = append(b, byte(p.Kind))
	b = binary.AppendUvarint(b, p.Epoch)
	b = binary.AppendUvarint(b, uint64(len(p.Outcomes)))
	for i := range p.Outcomes {
		b = p.Outcomes[i].append(b, 0)
	}
	b = binary.AppendUvarint(b, uint64(p.Len()))
	b = append(b, p.Traces...)
	if placeBytes(len(p.Outcomes)) == 1 {
		for _, at := range p.Of {
			b = append(b, byte(at))
		}
	} else {
		for _, at := range p.Of {
			b = binary.BigEndian.AppendUint16(b, uint16(at))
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
	if o.Weighed {
		flags |= weighedFlag
	}
	b = append(b, flags|o.Completeness<<completenessShift)
	b = binary.AppendUvarint(b, uint64(o.Threshold))
	return appendText(appendText(b, o.Policy), o.Reason)
}

// placeBytes is how many bytes name one of n outcomes.
func placeBytes(n int) int {
	if n <= 1<<8 {
		return 1
	}
	return 2
}

// EncodeLimits makes the command that sets what is remembered.
func EncodeLimits(l Limits) []byte {
	b := binary.AppendUvarint([]byte{commandVersion, kindLimits}, uint64(l.Decisions))
	return binary.AppendUvarint(b, uint64(l.Retention))
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// section is a part of a command: one asker's proposals, as they stand there.
type section struct {
	kind     Kind
	epoch    uint64
	outcomes []rawCause
	traces   []byte
	of       []byte // each placeBytes wide
	starts   []byte
}

// rawCause is a cause whose texts are a part of the command.
type rawCause struct {
	keep, weighed, upgraded bool
	completeness            uint8
	threshold               threshold.Threshold
	policy, reason          []byte
	epoch, term             uint64
}

func (r rawCause) cause() Cause {
	return Cause{Outcome{r.keep, r.weighed, r.threshold, string(r.policy), string(r.reason), r.completeness}, r.epoch, r.term, r.upgraded}
}

func (s *section) len() int { return len(s.traces) / TraceBytes }

func (s *section) place(i int) int {
	if placeBytes(len(s.outcomes)) == 1 {
		return int(s.of[i])
	}
	return int(binary.BigEndian.Uint16(s.of[2*i:]))
}

// read takes a section over, and uses the memory of the one that was there.
func (s *section) read(r *reader, term uint64) {
	s.kind = Kind(r.byte())
	if s.kind > Upgrade {
		r.fail(fmt.Errorf("proposals of kind %d, want 0 or 1", s.kind))
	}
	s.epoch = r.uvarint()
	n := r.uvarint()
	if n > MaxOutcomes {
		r.fail(fmt.Errorf("%d outcomes, want at most %d", n, MaxOutcomes))
		return
	}
	s.outcomes = s.outcomes[:0]
	for range n {
		c := r.cause()
		c.epoch, c.term, c.upgraded = s.epoch, term, false
		s.outcomes = append(s.outcomes, c)
	}
	width := placeBytes(len(s.outcomes))
	traces := r.count(TraceBytes + width + startBytes)
	s.traces, s.of, s.starts = r.bytes(traces*TraceBytes), r.bytes(traces*width), r.bytes(traces*startBytes)
	for i := range s.len() {
		if at := s.place(i); at >= len(s.outcomes) {
			r.fail(fmt.Errorf("outcome %d, want one of %d", at, len(s.outcomes)))
			return
		}
	}
}

// reader takes bytes apart. After a fault everything reads as zero, and err tells the first.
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
		r.fail(errShort)
		var zero T
		return zero
	}
	r.rest = r.rest[n:]
	return v
}

// bytes gives n bytes of what is read itself.
func (r *reader) bytes(n int) []byte {
	if n < 0 || n > len(r.rest) {
		r.fail(errShort)
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// text refuses what a snapshot could not be restored with.
func (r *reader) text(most uint64) []byte {
	n := r.uvarint()
	if n > most {
		r.fail(fmt.Errorf("text of %d bytes, want at most %d", n, most))
		return nil
	}
	return r.bytes(int(n))
}

func (r *reader) moment() moment { return moment{r.varint(), r.varint()} }

func (r *reader) cause() (c rawCause) {
	flags := r.byte()
	c.keep, c.weighed, c.upgraded = flags&keepFlag != 0, flags&weighedFlag != 0, flags&upgradedFlag != 0
	c.completeness = flags >> completenessShift % MaxCompleteness
	c.threshold = threshold.Threshold(r.uvarint())
	c.policy, c.reason = r.text(maxTextBytes), r.text(maxTextBytes)
	return c
}

// count reads how many items of at least the given size follow, so that a wrong number cannot ask for memory.
func (r *reader) count(itemBytes int) int {
	n := r.uvarint()
	if n > uint64(len(r.rest)/itemBytes) {
		r.fail(errShort)
		return 0
	}
	return int(n)
}

func (r *reader) end() {
	if len(r.rest) > 0 {
		r.fail(fmt.Errorf("%d bytes too many", len(r.rest)))
	}
}

func (r *reader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
	r.rest = nil
}
