package watermark

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

const (
	// Idle times after which a sender, and the last sender of a service, are removed.
	senderTTL, serviceTTL = int64(15 * time.Minute), int64(2 * time.Hour)
	maxOutages            = 16
)

// Key identifies one signal of a service.
type Key struct {
	Tenant  string
	Signal  handoffv1.Signal
	Service string // ID
}

// Checkpoint is the state that a Tracker needs after a restart.
type Checkpoint struct {
	Senders []SenderCheckpoint
	// Ingesting is when ingestion last reported. Outages lists the intervals without any instance.
	Ingesting int64
	Outages   [][2]int64
}

// SenderCheckpoint is the last report of a sender.
type SenderCheckpoint struct {
	Key
	Instance string
	Report
}

// Tracker computes watermarks from progress reports, whose producers bound the number of senders.
// It is safe for concurrent use.
type Tracker struct {
	mu        sync.Mutex // guards the fields below
	queues    queues
	services  map[Key]*service
	ingesting int64
	outages   [][2]int64

	hasInputEnded bool
}

// New returns a Tracker that continues from a checkpoint, which may be empty.
func New(now int64, from Checkpoint) *Tracker {
	t := &Tracker{services: map[Key]*service{}, ingesting: from.Ingesting, outages: from.Outages}
	t.queues = queues{started: now, ingesters: map[string]ingester{}, consumers: map[handoffv1.Signal]map[string]consumer{
		handoffv1.Signal_SIGNAL_TRACES: {}, handoffv1.Signal_SIGNAL_LOGS: {}, handoffv1.Signal_SIGNAL_METRICS: {},
	}}
	for _, s := range from.Senders {
		t.add(s.Key, s.Instance, s.Report)
	}
	return t
}

// Checkpoint returns the outages and the last report of each service, and of its replicas with a
// different delay.
func (t *Tracker) Checkpoint() Checkpoint {
	t.mu.Lock()
	defer t.mu.Unlock()

	c := Checkpoint{Ingesting: t.ingesting, Outages: slices.Clone(t.outages), Senders: make([]SenderCheckpoint, 0, len(t.services))}
	for key, s := range t.services {
		newest := s.newest()
		for _, sender := range s.senders {
			if offset := sender.last.delay() - newest.last.delay(); sender == newest || max(offset, -offset) > maxDelay {
				c.Senders = append(c.Senders, SenderCheckpoint{key, sender.instance, sender.last})
			}
		}
	}
	return c
}

// Forget removes the senders of a tenant. A later report adds its senders again.
func (t *Tracker) Forget(tenant string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for key := range t.services {
		if key.Tenant == tenant {
			delete(t.services, key)
		}
	}
}

// AddBacklog records the report of an ingestion instance and retains it.
func (t *Tracker) AddBacklog(now int64, in *anomalyv1.ReportBacklogRequest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queues.addBacklog(now, in)
	if started := unixNano(in.GetStartTime()); t.ingesting > 0 && started > t.ingesting {
		t.outages = append(t.outages[max(0, len(t.outages)+1-maxOutages):], [2]int64{t.ingesting, started})
	}

	t.ingesting = now
}

// OutageEnd returns the end of the last interval that overlaps [from, to] and whose telemetry could
// have been lost because no ingestion instance was running, or 0.
func (t *Tracker) OutageEnd(from, to int64) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, o := range slices.Backward(t.outages) {
		if o[0]-Grace <= to && from <= o[1]+Grace {
			return o[1] + Grace
		}
	}
	return 0
}

// AddProgress records the report of a consumer. Its signal must be valid. It reports whether the
// watermark of the punctual senders of that signal has passed the end of a window.
func (t *Tracker) AddProgress(now int64, in *anomalyv1.ReportProgressRequest) (completesWindow bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	before := t.queues.frontier(now, in.GetSignal())
	t.queues.addProgress(now, in)
	after := t.queues.frontier(now, in.GetSignal())

	for _, s := range in.GetSenders() {
		tenantID := cmp.Or(s.GetTenant(), tenant.Default)
		key := Key{tenantID, in.GetSignal(), s.GetServiceId()}
		t.add(key, s.GetInstance(), Report{unixNano(s.GetLatestTime()), unixNano(s.GetReceiveTime()), s.GetTentative()})
	}
	return (after-Grace)/int64(eventtime.Step) > (before-Grace)/int64(eventtime.Step)
}

func (t *Tracker) add(key Key, instance string, r Report) {
	s := t.services[key]
	if s == nil {
		s = &service{byInstance: map[string]*sender{}}
		t.services[key] = s
	}
	if known := s.byInstance[instance]; known != nil {
		known.add(r)
		return
	}

	added := newSender(instance, r)
	s.senders = append(s.senders, added)
	s.byInstance[instance] = added
}

// EndInput records that all batches of a finite input have been processed and reported. The watermarks
// then include the latest telemetry of each sender without waiting for Grace.
func (t *Tracker) EndInput() {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.hasInputEnded = true
}

// Frontier returns the receive time up to which all signals have been stored, or 0 if it is unknown.
// It ignores the data queued for a consumer that has been down for longer than hold.
func (t *Tracker) Frontier(now int64, hold time.Duration) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()

	_, lowest := t.queues.frontiers(now, int64(hold))
	return lowest
}

// Watermarks is a snapshot of all watermarks.
type Watermarks struct {
	// Tenants holds the position of each tenant's most advanced sender, at most the wall clock. It
	// waits for the queued data of all signals.
	Tenants  map[string]int64
	Services map[Key]Marks
	// Backlogs holds how far the frontier of each signal is behind the wall clock.
	Backlogs map[handoffv1.Signal]time.Duration
}

// Of returns the watermarks of a service, or those of its tenant if it has no known sender.
func (w Watermarks) Of(key Key) Marks {
	if m, ok := w.Services[key]; ok {
		return m
	}
	return Marks{Lead: w.Tenants[key.Tenant], Complete: w.Tenants[key.Tenant]}
}

// ComputeTenants returns the current watermarks without Services, which take most of the time of Compute.
func (t *Tracker) ComputeTenants(now int64) Watermarks {
	t.mu.Lock()
	defer t.mu.Unlock()

	w, _, _ := t.computeTenants(now)
	return w
}

// computeTenants also returns the frontier of each signal, and the lowest frontier.
func (t *Tracker) computeTenants(now int64) (w Watermarks, frontiers map[handoffv1.Signal]int64, lowest int64) {
	frontiers, lowest = t.queues.frontiers(now, maxHold)
	if t.hasInputEnded {
		lowest = now + Grace
		for signal := range frontiers {
			frontiers[signal] = lowest
		}
	}

	// Whether a log template is new depends on when the other signals of its service began.
	frontiers[handoffv1.Signal_SIGNAL_LOGS] = min(frontiers[handoffv1.Signal_SIGNAL_LOGS], lowest)

	w = Watermarks{Tenants: t.tenants(lowest), Backlogs: map[handoffv1.Signal]time.Duration{}}
	for signal, frontier := range frontiers {
		if frontier == 0 {
			frontier = t.queues.started
		}

		w.Backlogs[signal] = time.Duration(max(0, now-frontier))
	}
	return w, frontiers, lowest
}

// Compute returns the current watermarks and removes idle senders. It overwrites services, which
// must not be nil, and returns it as Watermarks.Services.
func (t *Tracker) Compute(now int64, services map[Key]Marks) Watermarks {
	t.mu.Lock()
	defer t.mu.Unlock()

	w, frontiers, lowest := t.computeTenants(now)

	clear(services)
	w.Services = services

	for key, s := range t.services {
		frontier := frontiers[key.Signal]
		w.Services[key] = s.marks(frontier, w.Tenants[key.Tenant])
		for _, sender := range s.senders {
			sender.trim(min(frontier, lowest) - minSilence)
		}

		s.removeIdle(frontier - senderTTL)
		if frontier-s.newest().last.Received > serviceTTL {
			delete(t.services, key)
		}
	}
	return w
}

// tenants returns the watermark of each tenant. It extrapolates reports that are minSilence old,
// which changes nothing for live senders. In a recording, every service has by then either sent more
// data or become silent, so none is left behind the result.
func (t *Tracker) tenants(frontier int64) map[string]int64 {
	confirmed, tentative := map[string]int64{}, map[string]int64{}
	for key, s := range t.services {
		if confirmed[key.Tenant] == frontier-Grace { // no sender can raise it
			continue
		}

		for _, sender := range s.senders {
			r, ok := sender.asOf(frontier - minSilence)
			if !ok {
				continue
			}

			positions := confirmed
			if r.Tentative {
				positions = tentative
			}

			positions[key.Tenant] = max(positions[key.Tenant], min(r.position(frontier), frontier-Grace))
		}
	}

	for id, at := range tentative {
		if confirmed[id] == 0 {
			confirmed[id] = at
		}
	}
	return confirmed
}
