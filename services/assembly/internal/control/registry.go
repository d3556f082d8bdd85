package control

import (
	"cmp"
	"container/list"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// ErrCursor is returned for a cursor that List did not produce.
var ErrCursor = errors.New("invalid control fault cursor")

const (
	maxExamples = 5
	maxText     = 512 // bytes per string
)

// FaultRegistry aggregates one tenant's recent faults by cause and location, evicting the least
// recently seen when full. It is safe for concurrent use.
type FaultRegistry struct {
	capacity int

	mu      sync.Mutex // guards the fields below
	entries map[faultKey]*list.Element
	recent  *list.List // *entry values, most recent first
	reports uint64
	changed map[int]*entry // modified since the last call to Changes, by slot
}

type faultKey struct {
	cause    Cause
	location Location
}

// entry is an aggregated fault. Its slot is stable until eviction and serves as its storage key.
type entry struct {
	*assemblyv1.ControlFault
	key      faultKey
	slot     int
	sequence uint64 // sequence number of the latest report
}

// NewFaultRegistry returns an empty registry of the given capacity.
func NewFaultRegistry(capacity int) *FaultRegistry {
	return &FaultRegistry{capacity: capacity, entries: make(map[faultKey]*list.Element), recent: list.New(), changed: make(map[int]*entry)}
}

// Pattern returns the category of c.
func (c Cause) Pattern() assemblyv1.ControlPattern {
	switch c {
	case ParentMissing, ContextDropped:
		return assemblyv1.ControlPattern_CONTROL_PATTERN_LOST_SIGNAL
	case ParentCycle, RequestLoop, MessageLoop, Recursion, OwnExport:
		return assemblyv1.ControlPattern_CONTROL_PATTERN_LOOP
	}
	return assemblyv1.ControlPattern_CONTROL_PATTERN_CONFLICT
}

// Add records an occurrence of f.
func (b *FaultRegistry) Add(f *Fault, now time.Time) {
	at := Location{truncate.Valid(f.Client, maxText), truncate.Valid(f.Service, maxText), truncate.Valid(f.Operation, maxText)}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reports++
	key := faultKey{f.Cause, at}
	e := b.entries[key]
	if e == nil {
		e = b.pushFront(&entry{
			key: key, slot: b.allocateSlot(),
			ControlFault: &assemblyv1.ControlFault{
				Pattern: f.Cause.Pattern(), Cause: string(f.Cause), ClientId: at.Client, ServiceId: at.Service,
				Client: entity.ServiceName(at.Client), Service: entity.ServiceName(at.Service), Operation: at.Operation,
				FirstTime: timestamppb.New(now), LastTime: timestamppb.New(now),
			},
		})
	}
	b.recent.MoveToFront(e)
	r := e.Value.(*entry)
	r.sequence = b.reports
	r.Count++
	if now.After(r.LastTime.AsTime()) { // ignore backward clock steps
		r.LastTime = timestamppb.New(now)
	}

	r.Detail, r.SpanIds = truncate.Valid(f.Detail, maxText), nil
	for _, s := range f.Spans {
		r.SpanIds = append(r.SpanIds, s.String())
	}

	example := f.Trace.String()
	others := slices.DeleteFunc(r.TraceIds, func(t string) bool { return t == example })
	r.TraceIds = slices.Insert(others, 0, example)
	r.TraceIds = r.TraceIds[:min(len(r.TraceIds), maxExamples)]
	b.changed[r.slot] = r
}

func (b *FaultRegistry) pushFront(r *entry) *list.Element {
	e := b.recent.PushFront(r)
	b.entries[r.key] = e
	return e
}

// allocateSlot returns an unused slot, evicting the oldest entry if necessary.
func (b *FaultRegistry) allocateSlot() int {
	if len(b.entries) < b.capacity {
		return len(b.entries)
	}

	oldest := b.recent.Remove(b.recent.Back()).(*entry)
	delete(b.entries, oldest.key)
	return oldest.slot
}

// Query selects a page of faults. Zero-valued filters match everything.
type Query struct {
	Pattern assemblyv1.ControlPattern
	// Service matches the client or the server.
	Service string
	// From and Until restrict the last occurrence to [From, Until).
	From, Until time.Time
	// Cursor is empty for the first page.
	Cursor string
	// Limit is the page size. It must be positive.
	Limit int
}

// List returns a page of faults, most recent first, and the next cursor, which is empty on the last
// page. A fault that recurs during pagination may be missed but is never repeated. Errors wrap
// ErrCursor.
func (b *FaultRegistry) List(q Query) (page []*assemblyv1.ControlFault, next string, err error) {
	below := ^uint64(0)
	if q.Cursor != "" {
		if below, err = strconv.ParseUint(q.Cursor, 10, 64); err != nil {
			return nil, "", fmt.Errorf("%w: expected a sequence number, got %q", ErrCursor, q.Cursor)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	last := uint64(0)
	for e := b.recent.Front(); e != nil; e = e.Next() {
		r := e.Value.(*entry)
		if r.sequence >= below || !q.matches(r.ControlFault) {
			continue
		}
		if len(page) == q.Limit {
			return page, strconv.FormatUint(last, 10), nil
		}

		page, last = append(page, proto.CloneOf(r.ControlFault)), r.sequence
	}
	return page, "", nil
}

func (q *Query) matches(f *assemblyv1.ControlFault) bool {
	if q.Pattern != 0 && f.GetPattern() != q.Pattern {
		return false
	}
	if !entity.MatchService(q.Service, f.GetClientId()) && !entity.MatchService(q.Service, f.GetServiceId()) {
		return false
	}

	at := f.GetLastTime().AsTime()
	if !q.From.IsZero() && at.Before(q.From) {
		return false
	}
	return q.Until.IsZero() || at.Before(q.Until)
}

// SavedFault is the persistent form of an entry. It replaces any earlier value in the same slot.
type SavedFault struct {
	Slot uint64
	// Data is the sequence number as a uvarint followed by the encoded ControlFault.
	Data []byte
}

// Changes returns the entries modified since the last call.
func (b *FaultRegistry) Changes() ([]SavedFault, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []SavedFault
	for slot, r := range b.changed {
		data, err := proto.MarshalOptions{}.MarshalAppend(binary.AppendUvarint(nil, r.sequence), r.ControlFault)
		if err != nil {
			return nil, fmt.Errorf("encode control fault: %w", err)
		}

		all = append(all, SavedFault{uint64(slot), data})
	}
	clear(b.changed)
	return all, nil
}

// Restore loads saved entries into an empty registry.
func (b *FaultRegistry) Restore(saved []SavedFault) error {
	rows := make([]*entry, 0, len(saved))
	for _, s := range saved {
		r := &entry{slot: int(s.Slot), ControlFault: new(assemblyv1.ControlFault)}
		sequence, n := binary.Uvarint(s.Data)
		if n <= 0 {
			return fmt.Errorf("decode control fault %d: missing sequence number", s.Slot)
		}
		if err := proto.Unmarshal(s.Data[n:], r.ControlFault); err != nil {
			return fmt.Errorf("decode control fault %d: %w", s.Slot, err)
		}

		r.sequence = sequence
		r.key = faultKey{Cause(r.GetCause()), Location{r.GetClientId(), r.GetServiceId(), r.GetOperation()}}
		rows = append(rows, r)
	}
	slices.SortFunc(rows, func(x, y *entry) int { return cmp.Compare(x.sequence, y.sequence) })
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, r := range rows {
		b.pushFront(r)
		b.reports = r.sequence
	}
	return nil
}
