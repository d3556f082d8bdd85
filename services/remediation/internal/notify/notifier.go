// Package notify reports incidents and plans to external receivers.
//
// Observe appends the new messages of incidents, and the progress of plans, to the
// tenant's event log. Each webhook reads the log through its own cursor, so the events of an incident
// arrive in order and at least once. It skips the events of incidents that it has not selected. An Alertmanager instead
// receives its current alerts after each change and every minute, because it loses them on restart.
// The facts of other systems' alerts bypass the log, so that a storm of them cannot displace a page.
package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

const defaultExternalURL = "http://127.0.0.1:8080"

// Diagnosis is the part of the diagnosis client that a Notifier uses.
type Diagnosis interface {
	GetIncident(context.Context, *diagnosisv1.GetIncidentRequest, ...grpc.CallOption) (*diagnosisv1.GetIncidentResponse, error)
	ListTenants(context.Context, *diagnosisv1.ListTenantsRequest, ...grpc.CallOption) (*diagnosisv1.ListTenantsResponse, error)
}

// AlertLister is the part of the alert client that a Notifier uses.
type AlertLister interface {
	ListAlerts(context.Context, *diagnosisv1.ListAlertsRequest, ...grpc.CallOption) (*diagnosisv1.ListAlertsResponse, error)
}

// Deps holds the dependencies of a Notifier.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the directory of the event table, which is kept in Shared if that is set.
	Dir       string
	Shared    *table.Shared
	Diagnosis Diagnosis
	Alerts    AlertLister
	// Conditions returns the current problems of Triflow itself. Its calls do not overlap.
	Conditions func(ctx context.Context, now time.Time) []event.Condition
	// GatewayURL returns the default of Config.ExternalURL, or "" if it is unknown. It may be nil.
	// New does not call it.
	GatewayURL func() string
	// Transport defaults to http.DefaultTransport.
	Transport http.RoundTripper
}

// Notifier delivers notifications and implements NotificationService. It is safe for concurrent
// use.
type Notifier struct {
	remediationv1.UnimplementedNotificationServiceServer

	deps      Deps
	client    receiver.Client
	receivers []receiver.Receiver
	wake      []chan struct{} // one for each receiver
	table     *table.Table[row]
	metrics   metrics
	heartbeat bool

	mu       sync.Mutex         // guards outboxes
	outboxes map[string]*outbox // by tenant, for tenants that have had an incident or an alert
}

// New opens the event table. The caller must call Close.
func New(cfg Config, deps Deps) (*Notifier, error) {
	receivers, err := cfg.receivers()
	if err != nil {
		return nil, err
	}

	n := &Notifier{deps: deps, receivers: receivers, heartbeat: cfg.Heartbeat, outboxes: map[string]*outbox{}}
	n.client = receiver.Client{Transport: deps.Transport, Now: deps.Now, Log: deps.Log, ExternalURL: func() string {
		if cfg.ExternalURL == "" && deps.GatewayURL != nil {
			return cmp.Or(deps.GatewayURL(), defaultExternalURL)
		}
		return cmp.Or(cfg.ExternalURL, defaultExternalURL)
	}}
	n.client.Location = event.Location{Namespace: cfg.Namespace, Cluster: cfg.Cluster}
	for range receivers {
		n.wake = append(n.wake, make(chan struct{}, 1))
	}
	if n.table, err = table.Open(deps.Shared, "remediation_notifications", deps.Dir, maxEvents, func() row { return new(wrapperspb.BytesValue) }); err != nil {
		return nil, err
	}

	for _, id := range n.table.Tenants() {
		if _, err := n.openOutbox(id); err != nil {
			return nil, errors.Join(err, n.table.Close())
		}
	}
	if n.metrics, err = newMetrics(deps.Meter, n.pending); err != nil {
		return nil, errors.Join(err, n.table.Close())
	}
	return n, nil
}

// Run delivers notifications until ctx is done. Each receiver has its own goroutines.
func (n *Notifier) Run(ctx context.Context) {
	var workers sync.WaitGroup
	for i, r := range n.receivers {
		workers.Go(func() { n.deliver(ctx, r, n.wake[i]) })

		if r.Selector.HasAlerts {
			workers.Go(func() { n.replyToAlerts(ctx, r) })
		}
	}
	n.reportConditions(ctx)
	<-ctx.Done()
	workers.Wait()
}

// Close closes the event table. Run and Observe must have returned.
func (n *Notifier) Close() error {
	return errors.Join(n.metrics.registration.Unregister(), n.table.Close())
}

// Tenants returns the sorted tenants that have alerts, or whose events could not be stored. They must be
// observed even if they have no incidents.
func (n *Notifier) Tenants() []string {
	var ids []string
	for id, o := range n.allOutboxes() {
		if state, _ := o.state(); len(state.Alerts) > 0 || o.blockedFor(n.deps.Now()) > 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Observe stores the notifications for the tenant in ctx and returns without waiting for delivery.
// It takes the open and recently resolved incidents and their plans, latest first. After an error,
// the next call reports the same changes. Calls for one tenant must not overlap.
func (n *Notifier) Observe(ctx context.Context, incidents []*diagnosisv1.Incident, plans []*remediationv1.Remediation) error {
	o, err := n.openOutbox(tenant.FromContext(ctx))
	if err != nil {
		return err
	}

	state, _ := o.state()
	snapshot := relay.Snapshot{Incidents: slices.Clip(incidents), Plans: plans}
	err = n.addUnlisted(ctx, &snapshot, state.OpenIncidents())

	return errors.Join(n.update(ctx, o, snapshot), err)
}

// ObservePlans is like Observe for a tenant whose incidents are unavailable.
func (n *Notifier) ObservePlans(ctx context.Context, plans []*remediationv1.Remediation) error {
	o, err := n.openOutbox(tenant.FromContext(ctx))
	if err != nil {
		return err
	}
	return n.update(ctx, o, relay.Snapshot{Plans: plans, PlansOnly: true})
}

func (n *Notifier) update(ctx context.Context, o *outbox, snapshot relay.Snapshot) error {
	before, oldVersion := o.state()
	if err := o.update(snapshot, n.deps.Now().UTC()); err != nil {
		return err
	}

	if after, version := o.state(); version != oldVersion {
		n.reportUnrouted(ctx, o, before, after)
	}

	for _, wake := range n.wake {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
	return nil
}

// addUnlisted adds the incidents with the given IDs that exist but are not listed, so that a
// truncated list does not report them as withdrawn. The snapshot is valid even after an error,
// so that an unreadable incident does not hold the pages of the others.
func (n *Notifier) addUnlisted(ctx context.Context, snapshot *relay.Snapshot, ids []string) (firstErr error) {
	for _, id := range ids {
		if hasIncident(snapshot.Incidents, id) {
			continue
		}

		resp, err := n.deps.Diagnosis.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: id})
		if err == nil {
			snapshot.Incidents = append(snapshot.Incidents, resp.GetIncident())
		} else if status.Code(err) != codes.NotFound {
			snapshot.Unavailable = append(snapshot.Unavailable, id)
			firstErr = cmp.Or(firstErr, fmt.Errorf("get incident %s: %w", id, err))
		}
	}

	return firstErr
}

func hasIncident(incidents []*diagnosisv1.Incident, id string) bool {
	for _, in := range incidents {
		if in.GetId() == id {
			return true
		}
	}
	return false
}

func (n *Notifier) openOutbox(tenantID string) (*outbox, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.outboxes[tenantID] == nil {
		o, err := loadOutbox(n.table, tenantID, n.receivers)
		if err != nil {
			return nil, err
		}

		n.outboxes[tenantID] = o
	}
	return n.outboxes[tenantID], nil
}

func (n *Notifier) allOutboxes() map[string]*outbox {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.outboxes)
}

// pending returns the number of undelivered notifications by receiver.
func (n *Notifier) pending() map[string]int64 {
	totals := map[string]int64{}
	for id, o := range n.allOutboxes() {
		for _, r := range n.receiversOf(id) {
			s, pending := o.status(r)
			totals[r.Name] += pending + s.waitingReplies
		}
	}
	return totals
}

// withIncidents returns the receivers that get incidents.
func withIncidents(receivers []receiver.Receiver) []receiver.Receiver {
	return slices.DeleteFunc(slices.Clone(receivers), func(r receiver.Receiver) bool { return r.Selector.OmitsIncidents })
}

func (n *Notifier) receiversOf(tenantID string) []receiver.Receiver {
	var accepting []receiver.Receiver
	for _, r := range n.receivers {
		if r.Accepts(tenantID) {
			accepting = append(accepting, r)
		}
	}
	return accepting
}
