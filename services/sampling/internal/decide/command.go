package decide

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/storage/codec"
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
	b = codec.AppendBytes(append(b, byte(p.Kind)), p.Tenant)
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
	return codec.AppendBytes(codec.AppendBytes(b, o.Policy), o.Reason)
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

// section is a decoded Proposals whose slices alias the command.
type section struct {
	kind           Kind
	outcomes       []Cause
	traces         []byte
	outcomeIndexes []byte // indexBytes per trace
	starts         []byte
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
	s.kind = Kind(r.Byte())
	if s.kind > Upgrade {
		r.fail(fmt.Errorf("proposal kind must be 0 or 1, got %d", s.kind))
	}

	tenant := r.text()
	epoch := r.Uvarint()
	n := r.Uvarint()
	if n > MaxOutcomes {
		r.fail(fmt.Errorf("%d outcomes exceed the limit of %d", n, MaxOutcomes))
		return
	}

	s.outcomes = s.outcomes[:0]
	for range n {
		o, _ := r.outcome()
		s.outcomes = append(s.outcomes, Cause{Outcome: o, Tenant: tenant, Epoch: epoch, Term: term})
	}

	width := uint64(indexBytes(len(s.outcomes)))
	traces := r.count(uint64(TraceBytes) + width + startBytes)
	s.traces = r.Next(traces * uint64(TraceBytes))
	s.outcomeIndexes = r.Next(traces * width)
	s.starts = r.Next(traces * startBytes)
	for i := range s.len() {
		if idx := s.outcomeIndex(i); idx >= len(s.outcomes) {
			r.fail(fmt.Errorf("outcome index %d is out of range for %d outcomes", idx, len(s.outcomes)))
			return
		}
	}
}

// reader decodes binary data. After the first error, all reads return zero values.
type reader struct {
	codec.Reader
	invalid error // nil if the first error was truncation
}

// err returns the first error.
func (r *reader) err() error {
	switch {
	case !r.Failed:
		return nil
	case r.invalid != nil:
		return r.invalid
	}
	return errTruncated
}

// text reads a length-prefixed string. The limit ensures that it fits in a snapshot block.
func (r *reader) text() string {
	b := r.Bytes()
	if len(b) > maxTextBytes {
		r.fail(fmt.Errorf("string of %d bytes exceeds the limit of %d", len(b), maxTextBytes))
		return ""
	}
	return string(b)
}

func (r *reader) timestamp() timestamp { return timestamp{r.Varint(), r.Varint()} }

func (r *reader) outcome() (o Outcome, flags byte) {
	flags = r.Byte()
	o.Keep = flags&keepFlag != 0
	o.Matched = flags&matchedFlag != 0
	o.Completeness = flags >> completenessShift % MaxCompleteness
	o.Threshold = threshold.Threshold(r.Uvarint())
	o.Policy = r.text()
	o.Reason = r.text()
	return o, flags
}

// count reads an element count and checks it against the remaining input to bound allocations.
func (r *reader) count(itemBytes uint64) uint64 {
	n := r.Uvarint()
	if n > uint64(len(r.Buf))/itemBytes {
		r.fail(errTruncated)
		return 0
	}
	return n
}

func (r *reader) end() {
	if len(r.Buf) > 0 {
		r.fail(fmt.Errorf("%d trailing bytes", len(r.Buf)))
	}
}

func (r *reader) fail(err error) {
	if !r.Failed {
		r.invalid = err
	}

	r.Reader = codec.Reader{Failed: true}
}
