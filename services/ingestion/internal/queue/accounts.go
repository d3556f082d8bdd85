package queue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/wal"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/ingestion/internal/atomicfile"
)

// ErrTenantLimit is returned by Append for a new tenant if the queue has too many.
var ErrTenantLimit = errors.New("too many tenants")

// Counts holds the items of one tenant over the lifetime of the WAL.
type Counts struct {
	// Items are accepted, then read by the primary reader, and done when it releases them.
	Accepted, Read, Done uint64
}

// accounts attributes the items of a WAL to tenants. It is safe for concurrent use.
//
// A file lists the named tenants with their released items. It is written before a tenant's first
// record and before its records are released, so the file and the later records together give exact
// counts after a crash. The default tenant has the remainder of the WAL's total and causes no writes.
type accounts struct {
	file  string
	walID uint64
	limit int // of named tenants

	saveMu sync.Mutex // serializes writes of the file and guards dirty
	dirty  bool       // the file is outdated

	mu                 sync.Mutex // guards the fields below
	counts             map[string]*Counts
	inFlight           []readRecord // read and not released, by position
	lastRead, released uint64       // positions
}

type readRecord struct {
	position, items uint64
	tenant          string
}

// savedAccounts is the content of the file.
type savedAccounts struct {
	WAL      uint64 `json:"wal"`
	Position uint64 `json:"position"`
	// Done holds the items of each named tenant up to Position.
	Done map[string]uint64 `json:"done"`
}

// openAccounts restores the counts. If there are named tenants, it reads the unreleased records.
func openAccounts(file string, log *wal.Log, limit int) (*accounts, error) {
	var saved savedAccounts
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	if saved.WAL != log.ID() {
		saved = savedAccounts{}
	}

	a := &accounts{file: file, walID: log.ID(), limit: limit, counts: make(map[string]*Counts)}
	a.released = max(saved.Position, log.Released())
	a.lastRead = a.released
	backlog := map[string]uint64{tenant.Default: log.Checkpoints()[0].Weight}
	if len(saved.Done) > 0 {
		backlog = countRecords(log.Reader(a.released + 1))
	}

	rest := log.Stats().Total
	for name, done := range saved.Done {
		a.counts[name] = &Counts{Accepted: done + backlog[name], Read: done, Done: done}
		rest -= min(rest, done+backlog[name])
	}

	done := rest - min(rest, backlog[tenant.Default])
	a.counts[tenant.Default] = &Counts{Accepted: rest, Read: done, Done: done}
	return a, nil
}

// countRecords returns the items by tenant from r to the end of the WAL.
func countRecords(r *wal.Reader) map[string]uint64 {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // Next then fails at the end instead of blocking

	items := make(map[string]uint64)
	for rec, err := r.Next(ctx); err == nil; rec, err = r.Next(ctx) {
		if stored, err := parseRecord(rec.Data); err == nil {
			items[stored.tenant] += rec.Weight
		}
	}
	return items
}

// register durably adds a tenant unless it is known.
func (a *accounts) register(name string) error {
	if _, known := a.get(name); known {
		return nil
	}
	a.saveMu.Lock()
	defer a.saveMu.Unlock()

	saved := a.snapshot()
	if _, known := saved.Done[name]; known {
		return nil
	}
	if len(saved.Done) >= a.limit {
		return fmt.Errorf("%w: the limit is %d", ErrTenantLimit, a.limit)
	}

	saved.Done[name] = 0
	if err := a.save(saved); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()

	a.counts[strings.Clone(name)] = new(Counts)
	return nil
}

// accept counts an appended record of a registered tenant.
func (a *accounts) accept(name string, items int) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.counts[name].Accepted += uint64(items)
}

// read counts an entry of the primary reader, unless it was counted before.
func (a *accounts) read(e *handoff.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.counts[e.Tenant]; c != nil && e.Position > a.lastRead {
		c.Read += uint64(e.Items)
		a.lastRead, a.inFlight = e.Position, append(a.inFlight, readRecord{e.Position, uint64(e.Items), e.Tenant})
	}
}

// release durably counts the records up to position as done. The next call retries a failed write.
func (a *accounts) release(position uint64) error {
	a.saveMu.Lock()
	defer a.saveMu.Unlock()
	a.mu.Lock()
	for ; len(a.inFlight) > 0 && a.inFlight[0].position <= position; a.inFlight = a.inFlight[1:] {
		r := a.inFlight[0]
		a.counts[r.tenant].Done += r.items
		a.dirty = a.dirty || r.tenant != tenant.Default
	}

	a.released = max(a.released, position)
	a.mu.Unlock()
	if !a.dirty {
		return nil
	}
	return a.save(a.snapshot())
}

func (a *accounts) snapshot() savedAccounts {
	a.mu.Lock()
	defer a.mu.Unlock()

	saved := savedAccounts{WAL: a.walID, Position: a.released, Done: make(map[string]uint64, len(a.counts))}
	for name, c := range a.counts {
		saved.Done[name] = c.Done
	}
	delete(saved.Done, tenant.Default)
	return saved
}

// save requires saveMu.
func (a *accounts) save(saved savedAccounts) error {
	text, _ := json.Marshal(saved) // cannot fail for these types
	if err := atomicfile.Write(a.file, text); err != nil {
		return fmt.Errorf("save tenant counts: %w", err)
	}

	a.dirty = false
	return nil
}

func (a *accounts) get(name string) (counts Counts, known bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.counts[name]; c != nil {
		counts, known = *c, true
	}
	// A record can be read before its Append returns, or although that call was canceled.
	counts.Accepted = max(counts.Accepted, counts.Read)
	return counts, known
}

// Counts returns the item counts of a tenant.
func (q *Queue) Counts(tenant string) Counts {
	counts, _ := q.accounts.get(tenant)
	return counts
}

// Tenants returns the default tenant and all others that have appended, in no particular order.
func (q *Queue) Tenants() []string {
	q.accounts.mu.Lock()
	defer q.accounts.mu.Unlock()
	return slices.Collect(maps.Keys(q.accounts.counts))
}
