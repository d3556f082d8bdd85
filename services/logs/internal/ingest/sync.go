package ingest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// This file keeps the state in memory consistent with shared storage. With embedded storage, its
// functions have no effect.

const (
	prepareTimeout = time.Minute
	// sharedCommitPause replaces commitPause, because each insert creates a part in ClickHouse.
	sharedCommitPause = 200 * time.Millisecond
)

// prepare waits until the schema exists or ctx is canceled.
func (in *Ingester) prepare(ctx context.Context) error {
	if in.shared == nil {
		return nil
	}
	return in.retry(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
		defer cancel()
		return in.shared.Prepare(ctx)
	})
}

// Lookup returns the logs of a tenant, including all that any replica has acknowledged. It returns
// nil if the tenant has sent none.
func (in *Ingester) Lookup(ctx context.Context, name string) (*Tenant, error) {
	t, ok := in.tenant(name)
	if in.shared == nil {
		return t, nil
	}
	if !ok {
		found, err := in.shared.Has(ctx, name)
		if !found || err != nil {
			return nil, err
		}
		if t, err = in.open(name); err != nil {
			return nil, err
		}
	}
	return t, t.refresh(ctx, func(string) bool { return true })
}

// lock acquires writeSlot.
func (t *Tenant) lock(ctx context.Context) error {
	select {
	case t.writeSlot <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: wait for a commit: %w", logstore.ErrUnavailable, ctx.Err())
	}
}

func (t *Tenant) unlock() { <-t.writeSlot }

// refresh is sync for callers that do not hold writeSlot.
func (t *Tenant) refresh(ctx context.Context, want func(serviceID string) bool) error {
	if t.shared == nil {
		return nil
	}
	if err := t.lock(ctx); err != nil {
		return err
	}
	defer t.unlock()
	return t.sync(ctx, want)
}

func noService(string) bool { return false }

// sync loads the positions and ledgers, and the changes to the services that want accepts. The caller
// holds writeSlot.
func (t *Tenant) sync(ctx context.Context, want func(serviceID string) bool) error {
	for t.shared != nil {
		s, err := t.shared.Sync(ctx, want)
		if err != nil {
			return err
		}
		if !s.Stale {
			t.load(s)
			return nil
		}
		if err := t.restore(); err != nil {
			return err
		}
	}
	return nil
}

func (t *Tenant) load(s logstore.Snapshot) {
	maps.Copy(t.positions, s.Positions)
	t.mu.Lock()
	defer t.mu.Unlock()

	t.others = s.Ledger
	for name, service := range s.Services {
		t.catalog.replace(name, service)
	}
}

// syncJobs loads the state that jobs depend on, and makes this replica its only writer. The previous
// owner of a partition may still be committing the same batches, or others of the same services. The
// caller holds writeSlot.
func (t *Tenant) syncJobs(ctx context.Context, jobs []job) error {
	if t.shared == nil {
		return nil
	}

	wanted := map[string]bool{overflowService: true}
	for _, j := range jobs {
		for i := range j.lines {
			wanted[j.lines[i].resource.ServiceID] = true
		}
	}

	for {
		if err := t.sync(ctx, func(service string) bool { return wanted[service] }); err != nil {
			return err
		}

		services, senders := t.writeSet(jobs)
		if owned, err := t.shared.Acquire(ctx, services, senders); owned || err != nil {
			return err
		}
	}
}

// writeSet returns the services and senders whose state a commit of jobs can change. It omits
// overflowService, which all replicas write to. The caller holds writeSlot.
func (t *Tenant) writeSet(jobs []job) (serviceIDs, senders []string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	services, room := map[string]bool{}, t.catalog.maxServices-len(t.catalog.miners)
	for _, j := range jobs {
		if j.position <= t.positions[j.sender] {
			continue
		}
		if !slices.Contains(senders, j.sender) {
			senders = append(senders, j.sender)
		}

		for i := range j.lines {
			switch service := j.lines[i].resource.ServiceID; {
			case services[service]:
			case t.catalog.miners[service] != nil:
				services[service] = true
			case room > 0:
				services[service] = true
				room--
			}
		}
	}
	return slices.Collect(maps.Keys(services)), senders
}

// replace sets the state of a service to that in shared storage.
func (c *catalog) replace(name string, s logstore.Service) {
	if old := c.miners[name]; old != nil {
		for t := range old.All {
			delete(c.rates, t.ID)
		}
	}

	m := newMiner(name, c.limits, s.Templates, s.History)
	m.delay, m.evaluated = s.Activity.Delay, s.Foreign // the replica that mines a service reports its anomalies
	c.miners[name] = m
	for template, windows := range s.Activity.Windows {
		for _, w := range windows {
			c.rate(template).add(w.End, w.Records)
		}
	}
}

// activity returns the rates of the given templates, by service ID.
func (c *catalog) activity(templates map[string][]drain.Template) map[string]logstore.Activity {
	all := make(map[string]logstore.Activity, len(templates))
	for service, changed := range templates {
		a := logstore.Activity{Delay: c.miners[service].delay, Windows: map[drain.ID][]logstore.Window{}}
		for _, t := range changed {
			for _, w := range c.rate(t.ID) {
				if w.records > 0 {
					a.Windows[t.ID] = append(a.Windows[t.ID], logstore.Window{End: w.end, Records: w.records})
				}
			}
		}

		all[service] = a
	}
	return all
}
