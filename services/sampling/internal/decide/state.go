package decide

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/codec"
)

const (
	// MaxLimit is the upper bound of Limits.Decisions.
	MaxLimit = 1 << 30
	// MaxRetention is the upper bound of Limits.Retention.
	MaxRetention = 10 * 365 * 24 * time.Hour
	// maxTextBytes limits the tenant, policy name and reason.
	maxTextBytes = 1 << 10
	// maxClockStep limits how far one command advances logical time.
	maxClockStep = time.Minute
	// evictionsPerInsert lets the table shrink to a lowered limit while bounding the work per
	// command.
	evictionsPerInsert = 2
)

// Limits bounds the retained decisions by count and age.
type Limits struct {
	// Decisions is 1 to MaxLimit.
	Decisions int
	// Retention is 1 ns to MaxRetention.
	Retention time.Duration
}

// DefaultLimits returns the limits that apply until a command sets them.
func DefaultLimits() Limits { return Limits{Decisions: 1_000_000, Retention: time.Hour} }

// State is the replicated decision table. Apply must not run concurrently with any other method.
type State struct {
	limits Limits
	now    timestamp // time of the latest proposals
	// horizon is the time of the newest evicted decision in Unix nanoseconds, or 0.
	horizon    int64
	table      *table
	sections   []section // scratch buffer reused across commands
	causeSlots []uint32
}

// New returns an empty State. The hash seed should be secret and may differ between replicas.
func New(seed uint64) *State { return &State{limits: DefaultLimits(), table: newTable(seed)} }

// Apply executes a command committed in the given term. A malformed command returns an error and
// changes nothing. Apply does not retain command.
func (s *State) Apply(term uint64, command []byte) (Result, error) {
	r := &reader{Reader: codec.Reader{Buf: command}}
	if v := r.Byte(); v != commandVersion {
		return Result{}, fmt.Errorf("apply command: unsupported version %d, expected %d", v, commandVersion)
	}
	var result Result
	kind := r.Byte()
	switch kind {
	case kindProposals:
		result = s.applyProposals(term, r)
	case kindLimits:
		s.applyLimits(r)
	default:
		r.fail(fmt.Errorf("kind must be %d or %d", kindProposals, kindLimits))
	}
	if r.Failed {
		return Result{}, fmt.Errorf("apply command of kind %d: %w", kind, r.err())
	}
	return result, nil
}

// Get returns the decision of a trace and whether there is one.
func (s *State) Get(tenant string, trace id.Trace) (Decision, bool) {
	p := s.table.find(tenant, &trace)
	if !p.found {
		return Decision{}, false
	}
	return s.table.decision(p.number), true
}

// Next returns the sequence number of the next decision. Numbers are not preserved by Restore.
func (s *State) Next() uint64 { return s.table.next }

// From returns about one command's worth of decisions in commit order, starting at number, which
// must be less than Next. It returns nil if that decision was evicted.
func (s *State) From(number uint64) []Decision {
	if number < s.table.first {
		return nil
	}

	slots, _ := s.table.span(number)
	decisions := make([]Decision, len(slots))
	for i := range decisions {
		decisions[i] = s.table.decision(number + uint64(i))
	}
	return decisions
}

// Len returns the number of retained decisions. An upgrade counts twice until its drop is evicted.
func (s *State) Len() int { return s.table.len() }

// Limits returns the current retention limits.
func (s *State) Limits() Limits { return s.limits }

// SizeBytes returns the memory used by the decisions.
func (s *State) SizeBytes() int { return s.table.sizeBytes() }

// applyProposals decodes the entire command before modifying the state.
func (s *State) applyProposals(term uint64, r *reader) (result Result) {
	nanos := r.Varint()
	n := 0
	for ; len(r.Buf) > 0; n++ {
		if n == len(s.sections) {
			s.sections = append(s.sections, section{})
		}
		s.sections[n].read(r, term)
	}
	if r.Failed {
		return Result{}
	}
	s.advance(nanos)

	from := 0
	for i := range s.sections[:n] {
		s.applySection(&s.sections[i], from, &result)
		from += s.sections[i].len()
	}
	return result
}

func (s *State) applySection(sec *section, from int, result *Result) {
	s.causeSlots = s.causeSlots[:0]
	for _, o := range sec.outcomes { // pin the causes so that eviction cannot free them
		s.causeSlots = append(s.causeSlots, s.table.causes.retain(o))
	}

	for i := range sec.len() {
		if i%prefetchBatch == 0 {
			s.table.prefetch(sec.traces[i*TraceBytes : min(i+prefetchBatch, sec.len())*TraceBytes])
		}

		trace := (*id.Trace)(sec.traces[i*TraceBytes:])
		idx := sec.outcomeIndex(i)
		cause := s.causeSlots[idx]
		proposed := s.table.causes.list[cause]
		p := s.table.find(proposed.Tenant, trace)
		if p.found {
			existing := s.table.decision(p.number)
			if sec.kind != Upgrade || existing.Keep || !proposed.Keep {
				if existing.Keep || !existing.equivalent(proposed) {
					result.Earlier = append(result.Earlier, Earlier{from + i, existing})
				}
				continue
			}

			upgraded := sec.outcomes[idx]
			upgraded.Upgraded = true
			cause = s.table.causes.retain(upgraded)
			result.Upgraded++
		} else if s.expired(binary.BigEndian.Uint32(sec.starts[i*startBytes:])) {
			result.Earlier = append(result.Earlier, Earlier{from + i, Decision{Trace: *trace}})
			result.Expired++
			continue
		} else {
			s.table.causes.refs[cause]++
		}
		s.table.add(p, trace, s.now, cause)
		if proposed.Keep {
			result.Kept++
		} else {
			result.Dropped++
		}
		s.evict()
	}

	for _, idx := range s.causeSlots {
		s.table.causes.release(idx)
	}
}

// expired reports whether a trace with this start time may have had its decision evicted.
func (s *State) expired(startSeconds uint32) bool {
	return s.horizon != 0 && startSeconds != UnknownStart && int64(startSeconds)*int64(time.Second) <= s.horizon
}

// advance updates the clock. Logical time grows by at most maxClockStep per command, so a clock
// jump cannot evict decisions early.
func (s *State) advance(nanos int64) {
	if nanos > s.now.nanos {
		s.now.age += min(nanos-s.now.nanos, int64(maxClockStep))
	}

	s.now.nanos = nanos
	s.horizon = s.clampHorizon(s.horizon)
}

// evict removes the oldest decisions if they exceed a limit.
func (s *State) evict() {
	for range evictionsPerInsert {
		decidedAt := s.table.timeOf(s.table.first)
		if s.now.age-decidedAt.age <= int64(s.limits.Retention) && s.table.len() <= s.limits.Decisions {
			return
		}
		s.table.evict()
		s.horizon = max(s.horizon, s.clampHorizon(decidedAt.nanos))
	}
}

// clampHorizon replaces a future timestamp, written by a leader with a fast clock, that would
// otherwise make all traces appear expired.
func (s *State) clampHorizon(nanos int64) int64 {
	if nanos > s.now.nanos {
		return max(0, s.now.nanos-int64(s.limits.Retention))
	}
	return nanos
}

func (s *State) applyLimits(r *reader) {
	decisions, retention := r.Uvarint(), r.Uvarint()
	r.end()
	if r.Failed {
		return
	}
	if decisions < 1 || decisions > MaxLimit {
		r.fail(fmt.Errorf("decision limit must be between 1 and %d, got %d", MaxLimit, decisions))
	}
	if retention < 1 || retention > uint64(MaxRetention) {
		r.fail(fmt.Errorf("retention must be between 1 and %d ns, got %d", MaxRetention, retention))
	}
	if !r.Failed {
		s.limits = Limits{int(decisions), time.Duration(retention)}
	}
}
