package monitor

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/facts/steady"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/summary"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/source"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// maxStored limits the stored incidents that one analysis can change.
const maxStored = 1000

// factsTimeout limits the time for which the changes of one task wait for their facts.
const factsTimeout = 10 * time.Second

// FactReader is implemented by facts.Reader.
type FactReader interface {
	source.Comparer
	Rows(ctx context.Context, period summary.Range) ([]*summary.Row, error)
	ForIncident(ctx context.Context, stored, next *diagnosisv1.Incident, routes []string, until time.Time) *diagnosisv1.Difference
}

// draft holds the changes of one task to the incidents of a tenant. They are stored together, so that users do not see
// the stops of a replay.
type draft struct {
	// view includes the changes.
	view store.View
	// changes is keyed by incident ID.
	changes map[string]*change
	// decisionDue and messageDue are the event times for which the last step has postponed something, or 0.
	decisionDue, messageDue evidence.Time
	// replayed is lifecycle.Pass.Replayed.
	replayed []*diagnosisv1.IncidentRecord
}

// change leads from the stored version of an incident to its latest one.
type change struct {
	lifecycle.Update
	// bundle encodes the input of the latest diagnosis. It is nil if the diagnosis has not changed.
	bundle func() ([]byte, error)
}

// addUpdates adds the updates that follow from f.
func (d *draft) addUpdates(updates []lifecycle.Update, f findings) {
	if len(updates) == 0 {
		return
	}

	bundle := sync.OnceValues(f.Encode)
	rows := map[string]*diagnosisv1.IncidentRecord{}

	for _, u := range updates {
		id := u.ID()
		rows[id] = u.New

		if d.changes[id] == nil {
			d.changes[id] = &change{Update: u}
		}

		d.changes[id].New = u.New

		if u.Diagnosed {
			d.changes[id].bundle = bundle
		}
	}

	d.view = d.view.With(rows)
}

// storedNear returns the latest versions of the incidents that are open or overlap one of the ranges, latest first.
func (t *taskRun) storedNear(ranges ...evidence.Range) (records []*diagnosisv1.IncidentRecord, err error) {
	for _, e := range slices.Backward(t.view.Entries) {
		isNear := e.Ongoing || slices.ContainsFunc(ranges, e.Window.Fault.Overlaps)
		if !isNear || len(records) == maxStored {
			continue
		}

		if c := t.changes[e.ID]; c != nil {
			records = append(records, c.New)
			continue
		}

		record, err := t.deps.Store.Get(t.task.Tenant, e.ID)
		if err != nil {
			return nil, err
		}

		records = append(records, record)
	}

	return records, nil
}

// commit stores the changes with their bundles, and reports whether there were any. Missing anomalies or bundles do
// not prevent it.
func (t *taskRun) commit(ctx context.Context) (hasChanged bool, err error) {
	if t.isReplay() {
		for _, id := range slices.Sorted(maps.Keys(t.changes)) {
			t.addFacts(ctx, t.changes[id].Update)
		}
	}

	var updates []lifecycle.Update

	for _, id := range slices.Sorted(maps.Keys(t.changes)) {
		c := t.changes[id]
		if proto.Equal(c.Old, c.New) {
			continue
		}

		updates = append(updates, c.Update)

		err := t.storeEvidence(ctx, c)
		if errors.Is(err, table.ErrUnavailable) { // the analysis is repeated, so that the bundle matches
			return false, err
		}

		if err != nil && ctx.Err() == nil {
			t.deps.Log.Warn("failed to store some evidence", "tenant", t.task.Tenant, "incident", id, "error", err)
		}
	}

	if len(updates) == 0 {
		return false, nil
	}

	return true, t.store(ctx, t.view, updates)
}

// dispatch adds the facts and the messages to updates. It returns the time at which the next message is due, or 0.
func (t *taskRun) dispatch(ctx context.Context, updates []lifecycle.Update, at evidence.Time) (due evidence.Time, err error) {
	policy, err := t.deps.Store.Policy(t.task.Tenant, t.view, t.deps.Now())
	if err != nil {
		return 0, err
	}

	// Nobody waits for a message about a replay.
	isLive := !t.isStop && !t.isReplay()
	if isLive {
		var cancel context.CancelFunc

		ctx, cancel = context.WithTimeout(ctx, factsTimeout)
		defer cancel()
	}

	for _, u := range updates {
		if u.New == nil {
			continue
		}

		if isLive && !proto.Equal(u.Old, u.New) || policy.NeedsFacts(u.New) {
			t.addFacts(ctx, u)
		}

		due = earliest(due, policy.Dispatch(u.New, at, !t.task.Provisional && !t.state.coverage.Continues(at)))
	}

	return due, nil
}

// earliest ignores a time that is 0.
func earliest(a, b evidence.Time) evidence.Time { return min(cmp.Or(a, b), cmp.Or(b, a)) }

func (t *taskRun) addFacts(ctx context.Context, u lifecycle.Update) {
	if u.New == nil {
		return
	}

	var until time.Time
	if t.isStop {
		until = t.task.Range.End.UTC()
	}

	u.New.Incident.Difference = t.deps.Facts.ForIncident(ctx, u.Old.GetIncident(), u.New.GetIncident(), t.routesOf(u.New), until)
}

// routesOf returns the harmed operations of an incident if a concurrent incident affects one of its services, and
// otherwise nil. Its message would otherwise begin with the facts of the other incident.
func (t *taskRun) routesOf(record *diagnosisv1.IncidentRecord) (routes []string) {
	i := record.GetIncident()
	fault := lifecycle.Known(record).Window.Fault
	isAffected := func(service string) bool { return slices.Contains(i.GetServiceIds(), service) }

	isShared := slices.ContainsFunc(t.view.Entries, func(e store.Entry) bool {
		return e.ID != i.GetId() && e.Window.Fault.Overlaps(fault) && slices.ContainsFunc(e.Services, isAffected)
	})

	for _, op := range record.GetOperations() {
		isReplica := slices.ContainsFunc(i.GetAlerts(), func(a *diagnosisv1.IncidentAlert) bool {
			return steady.Kind(a.GetKind()) == steady.Silent && a.GetOperation() == op.GetOperation()
		})

		if isShared && op.GetOperation() != "" && !isReplica {
			routes = append(routes, op.GetOperation())
		}
	}

	return routes
}

func (t *taskRun) storeEvidence(ctx context.Context, c *change) (err error) {
	if i := c.New.GetIncident(); i.GetEndTime() != nil {
		err = anomalies.Refresh(ctx, t.deps.Anomaly, t.deps.Knowledge, i) // the incident may outlive them
	}

	if c.New == nil || c.bundle == nil {
		return err
	}

	bundle, errEncode := c.bundle()
	if errEncode != nil {
		return errors.Join(err, errEncode)
	}

	return errors.Join(err, t.deps.Store.PutBundle(t.task.Tenant, t.view, c.ID(), bundle))
}
