package collect

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/snapshot"
)

const (
	// maxIndexLag is the longest event time between the ends of an overview and of a request that uses its index.
	maxIndexLag = 5 * time.Minute
	// maxIndexBytes limits the indexes of all tenants. They have their own cache, because an overview would
	// evict them from that of the telemetry.
	maxIndexBytes = 8 << 20
)

// ledgerIndex tells which part of the request ledger concerns an entity. It is immutable.
type ledgerIndex struct {
	end      evidence.Time
	services map[string]bool
	// entries is keyed by the services that have entry operations.
	entries map[string]*entryService
}

// entryService summarizes the entry operations of a service.
type entryService struct {
	// reaches has the entities that take part in their requests.
	reaches map[string]bool
	// accounts counts the pairs of an operation and an owner.
	accounts int
}

func newLedgerIndex(ledger []*snapshot.Series, end evidence.Time) *ledgerIndex {
	type account struct{ service, operation, owner string }

	x := &ledgerIndex{end: end, services: newCallGraph(ledger).services, entries: map[string]*entryService{}}
	seen := map[account]bool{}

	for _, s := range ledger {
		a := account{s.Attributes[spanseries.Service], s.Attributes[spanseries.SpanName], s.Attributes[spanseries.Owner]}
		if seen[a] {
			continue
		}

		seen[a] = true

		if x.entries[a.service] == nil {
			x.entries[a.service] = &entryService{reaches: map[string]bool{a.service: true}}
		}

		x.entries[a.service].reaches[a.owner] = true
		x.entries[a.service].accounts++
	}
	return x
}

func (x *ledgerIndex) sizeBytes() int {
	const elementBytes = 64

	elements := len(x.services)
	for _, e := range x.entries {
		elements += len(e.reaches)
	}
	return elementBytes * elements
}

// entriesFor returns the sorted services whose entries a diagnosis needs: all that reach a cause, and enough to
// reach each harmed entity. An entity that the index does not have may be a new entry.
func (x *ledgerIndex) entriesFor(causes, harmed []string) []string {
	selected := map[string]bool{}

	for _, id := range causes {
		x.addReaching(selected, id)
	}

	for _, id := range harmed {
		if x.entries[id] != nil {
			selected[id] = true
		}
	}

	for _, id := range harmed {
		if !x.isReached(selected, id) {
			x.addReaching(selected, id)
		}
	}
	return slices.Sorted(maps.Keys(selected))
}

func (x *ledgerIndex) addReaching(selected map[string]bool, id string) {
	isKnown := false

	for service, e := range x.entries {
		if e.reaches[id] {
			selected[service] = true
			isKnown = true
		}
	}

	if !isKnown {
		selected[id] = true
	}
}

func (x *ledgerIndex) isReached(selected map[string]bool, id string) bool {
	for service := range selected {
		if e := x.entries[service]; e != nil && e.reaches[id] {
			return true
		}
	}
	return false
}

// readLedger returns the part of the request ledger that the scope needs. Unless a system fits into one
// neighborhood, it adds the faults in that part to the causes and the harmed services.
func (c *collection) readLedger(ctx context.Context) ([]*snapshot.Series, error) {
	if c.Scope == OnlySeries {
		return nil, nil
	}

	if c.index == nil || c.Scope != Neighborhood {
		return c.readWholeLedger(ctx)
	}

	entries := c.neededEntries()
	if len(entries) == 0 {
		return c.readWholeLedger(ctx)
	}

	ledger, err := c.readEntryLedgers(ctx, entries)
	if err != nil {
		return ledger, err
	}

	// The owners may also harm other entries.
	c.addOwners(ledger)

	if more := c.neededEntries(); !slices.Equal(more, entries) {
		return c.readEntryLedgers(ctx, more)
	}
	return ledger, nil
}

func (c *collection) neededEntries() []string {
	return c.index.entriesFor(withIDs(c.Causes, c.index.services), withIDs(c.Services, c.index.services))
}

func (c *collection) readEntryLedgers(ctx context.Context, services []string) ([]*snapshot.Series, error) {
	c.entryServices = services

	req := ledgerRequest(services)
	req.Exclusive = true
	return c.read(ctx, req)
}

func (c *collection) readWholeLedger(ctx context.Context) ([]*snapshot.Series, error) {
	ledger, err := c.read(ctx, ledgerRequest(nil))
	if err != nil || c.Scope == Ledger {
		return ledger, err
	}

	c.index = newLedgerIndex(ledger, c.Range.End)

	if c.isLarge() && c.Scope != Overview {
		c.addOwners(ledger)
	}
	return ledger, nil
}

func ledgerRequest(services []string) *evidencev1.ReadSeriesRequest {
	return &evidencev1.ReadSeriesRequest{Source: evidencev1.Source_SOURCE_SPANS, View: evidencev1.SpanView_SPAN_VIEW_LEDGER, Services: services}
}

// isLedgerOmitted reports whether a service has entries that were not read.
func (c *collection) isLedgerOmitted(service string) bool {
	return c.entryServices != nil && c.index.entries[service] != nil && !slices.Contains(c.entryServices, service)
}

// omittedAccounts returns the value of Snapshot.OmittedAccounts.
func (c *collection) omittedAccounts() (n int) {
	if c.entryServices == nil {
		return 0
	}

	for service, e := range c.index.entries {
		if c.isLedgerOmitted(service) {
			n += e.accounts
		}
	}
	return n
}

// isLarge reports whether the system has more services than one neighborhood.
func (c *collection) isLarge() bool { return len(c.index.services) > c.limit(neighborhoodSize) }

// buildLedger returns the snapshot of the scope Ledger.
func (c *collection) buildLedger(ledger []*snapshot.Series) *evidence.Snapshot {
	s := snapshot.Build(&snapshot.Input{Range: c.Range, Complete: c.input.Complete, Aliases: c.input.Aliases, Ledger: ledger})
	s.Checkpoint = c.Checkpoint
	s.OmittedAccounts = c.omittedAccounts()
	return s
}

// addOwners adds the owners of the faults in the ledger to the causes, and their entries to the services.
func (c *collection) addOwners(ledger []*snapshot.Series) {
	// The latest fault is the most urgent.
	for _, f := range rca.Locate(c.buildLedger(ledger), c.Known...) {
		c.Causes = slices.Concat([]string{entity.Identified(f.Owner)}, c.Causes)

		for _, share := range f.Shares {
			c.Services = appendNew(c.Services, share.Entry.Entity, entity.Identified(share.Owner))
		}
	}
}

// recentIndex returns the index of the last overview of a large system, or nil if it does not apply to req.
func (c *Collector) recentIndex(tenant string, req Request) *ledgerIndex {
	x, _ := c.indexes.get(cacheKey{tenant: tenant}).value.(*ledgerIndex)
	if x == nil || req.Fresh || req.Range.End.Sub(x.end).Abs() > maxIndexLag || len(x.services) <= neighborhoodSize {
		return nil
	}
	return x
}

// keepIndex stores x, unless that would replace the index of the live data with one of earlier data.
func (c *Collector) keepIndex(tenant string, x *ledgerIndex) {
	old, _ := c.indexes.get(cacheKey{tenant: tenant}).value.(*ledgerIndex)
	if old != nil && x.end < old.end && c.now().Sub(old.end.UTC()).Abs() <= maxIndexLag {
		return
	}

	c.indexes.put(cacheEntry{key: cacheKey{tenant: tenant}, created: c.now()}, x, x.sizeBytes(), 0)
}
