package fault

import (
	"container/list"
	"maps"
	"sync"
	"time"

	"github.com/triflow/triflow/internal/truncate"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// Fault kinds, as they appear in the API.
const (
	Unreachable   = "unreachable"
	Gap           = "gap"
	Duplicate     = "duplicate"
	Reordering    = "reordering"
	Slow          = "slow"
	Clock         = "clock"
	Validation    = "validation"
	Digest        = "digest"
	Rejected      = "rejected"
	Contradiction = "contradiction"
)

// String length limits, in bytes.
const (
	MaxSubject = 256
	MaxText    = 1024
)

// Finding is a single detection.
type Finding struct {
	// Tenant is empty for faults of components that all tenants share.
	Tenant string
	Class  ingestionv1.FaultClass
	// Kind is one of the fault kinds above.
	Kind string
	// Subject is the affected sender, destination or ingestion instance.
	Subject string
	// Signal is optional.
	Signal handoffv1.Signal
	// Items is the number of items affected.
	Items uint64
	// Text is a human-readable description.
	Text string
}

// Fault merges the findings with the same tenant, class, kind, subject and signal.
type Fault struct {
	// Finding is the latest finding, except that Items is cumulative.
	Finding
	First, Last time.Time
	// Count is the number of findings.
	Count uint64

	rank uint64 // number of the latest report; the sort key
}

// OnReport is called synchronously for every finding and must not block. first reports whether the
// finding created a new Fault.
type OnReport func(f Finding, first bool)

// Registry holds the latest faults.
type Registry struct {
	capacity int
	onReport OnReport

	mu      sync.Mutex // guards the fields below
	known   map[identity]*list.Element
	recent  *list.List // of *Fault, newest first
	counts  map[Detector]Count
	held    map[string]int // number of faults by tenant
	reports uint64
}

// Detector groups findings regardless of their subject.
type Detector struct {
	Class  ingestionv1.FaultClass
	Kind   string
	Signal handoffv1.Signal
}

// Count holds the cumulative totals of a Detector.
type Count struct{ Findings, Items uint64 }

type identity struct {
	class                 ingestionv1.FaultClass
	signal                handoffv1.Signal
	tenant, kind, subject string
}

// NewRegistry returns a registry with the given capacity, at least 1. onReport may be nil.
func NewRegistry(capacity int, onReport OnReport) *Registry {
	return &Registry{
		capacity: capacity, onReport: onReport, held: map[string]int{},
		known: map[identity]*list.Element{}, recent: list.New(), counts: map[Detector]Count{},
	}
}

// Report records a finding.
func (r *Registry) Report(now time.Time, f Finding) {
	f.Kind = truncate.Valid(f.Kind, MaxSubject)
	f.Subject = truncate.Valid(f.Subject, MaxSubject)
	f.Text = truncate.Valid(f.Text, MaxText)
	first := r.record(now, f)
	if r.onReport != nil {
		r.onReport(f, first)
	}
}

func (r *Registry) record(now time.Time, f Finding) (first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reports++
	detector := Detector{f.Class, f.Kind, f.Signal}
	count := r.counts[detector]
	r.counts[detector] = Count{count.Findings + 1, count.Items + f.Items}
	key := identity{f.Class, f.Signal, f.Tenant, f.Kind, f.Subject}
	e, ok := r.known[key]
	if !ok {
		if len(r.known) >= r.capacity {
			r.evict()
		}
		r.held[f.Tenant]++
		r.known[key] = r.recent.PushFront(&Fault{Finding: f, First: now, Last: now, Count: 1, rank: r.reports})
		return true
	}
	r.recent.MoveToFront(e)
	known := e.Value.(*Fault)
	f.Items += known.Items
	known.Finding = f
	known.Count++
	known.rank = r.reports
	if now.After(known.Last) { // ignore backward clock steps
		known.Last = now
	}
	return false
}

// evict removes the oldest fault among the tenants that hold at least an equal share.
func (r *Registry) evict() {
	e := r.recent.Back()
	for r.held[e.Value.(*Fault).Tenant]*len(r.held) < len(r.known) {
		e = e.Prev()
	}
	r.remove(e)
}

func (r *Registry) remove(e *list.Element) {
	f := r.recent.Remove(e).(*Fault)
	delete(r.known, identity{f.Class, f.Signal, f.Tenant, f.Kind, f.Subject})
	if r.held[f.Tenant]--; r.held[f.Tenant] == 0 {
		delete(r.held, f.Tenant)
	}
}

// Delete removes a tenant's faults of one signal.
func (r *Registry) Delete(tenant string, signal handoffv1.Signal) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for key, e := range r.known {
		if key.tenant == tenant && key.signal == signal {
			r.remove(e)
		}
	}
}

// Counts returns the totals by detector, including evicted faults.
func (r *Registry) Counts() map[Detector]Count {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.counts)
}
