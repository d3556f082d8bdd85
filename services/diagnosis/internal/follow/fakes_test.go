package follow

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	causeexplain "github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/summary"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/explain"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const tenantName = "shop"

var epoch = time.Date(2026, 1, 2, 10, 0, 0, 0, time.UTC)

var graph = alert.Graph{
	"web": {IsTraced: true, Uses: []string{"payment"}}, "payment": {IsTraced: true, UsedBy: []string{"web"}},
	"admin": {IsTraced: true, Uses: []string{"search"}}, "search": {IsTraced: true, UsedBy: []string{"admin"}},
}

func at(offset time.Duration) int64 { return epoch.Add(offset).UnixMilli() }

// harm describes the life of an alert. Its times are offsets from epoch.
type harm struct {
	service, route, owner string
	// kind defaults to failures.
	kind       detect.Kind
	start, end time.Duration
	// pageAfter is the time after the start for which it is a notice.
	pageAfter time.Duration
	// surgesAt, if set, is the time from which all requests fail, instead of few.
	surgesAt time.Duration
	message  string
}

const (
	fireDelay    = 30 * time.Second
	resolveDelay = time.Minute
	never        = 24 * time.Hour
)

// alertAt returns the alert of a harm in the update at a time, or nil.
func (h harm) alertAt(id int, now time.Duration) *alert.Alert {
	if now < h.start+fireDelay || now > h.end+resolveDelay {
		return nil
	}

	last := min(now, h.end)
	requests := (last - h.start).Seconds()

	a := &alert.Alert{ID: uint64(id + 1), Severity: alert.Warning, Start: at(h.start), Last: at(last), Fired: at(h.start + fireDelay)}
	a.Operation = detect.Operation{Class: detect.Entry, Service: h.service, Name: h.route}
	a.Harm = detect.Harm{Kind: cmp.Or(h.kind, detect.Failed), Owner: h.owner}
	a.Blame = alert.Blame{ServiceID: h.service, OwnerID: h.owner}
	a.Total = detect.Tally{Requests: 2 * requests, Harmed: requests}

	if h.surgesAt != 0 {
		a.Total.Harmed = requests / 10
	}
	if h.surgesAt != 0 && now >= h.surgesAt {
		a.Recent = detect.Tally{Requests: 60, Harmed: 60}
	}
	if h.message != "" {
		message := summary.Message{Template: h.message, Text: h.message}
		a.Parts = []alert.Part{{Key: summary.Key{Step: summary.Step{Message: message}}, Count: requests, Recent: 30}}
	}
	if now < h.start+h.pageAfter {
		a.Severity = alert.Notice
	}
	if now == h.end+resolveDelay {
		a.Resolved = at(now)
	}

	return a
}

// fakeLoop implements AlertEvidenceService for one tenant.
type fakeLoop struct {
	evidencev1.AlertEvidenceServiceClient
	updates []*evidencev1.ReadAlertsResponse_Update
	judged  int64
	// acknowledged is the latest value of after, and perRead limits the updates of one response.
	acknowledged int64
	backfilled   uint64
	perRead      int
	delay        time.Duration
	wasRead      bool
}

// judge adds a live update for every 10 s of a range in which any alert fires.
func (l *fakeLoop) judge(t *testing.T, from, until time.Duration, harms ...harm) {
	t.Helper()

	for now := from + 10*time.Second; now <= until; now += 10 * time.Second {
		u := &alert.Update{Time: at(now), Graph: graph}

		for id, h := range harms {
			if a := h.alertAt(id, now); a != nil {
				u.Alerts = append(u.Alerts, a)
			}
		}

		if len(u.Alerts) == 0 {
			continue
		}

		data, err := u.Encode()
		require.NoError(t, err)

		l.updates = append(l.updates, &evidencev1.ReadAlertsResponse_Update{Time: u.Time, Data: data, Live: true, Delay: l.delay.Milliseconds()})
	}

	l.judged = at(until)
}

func (l *fakeLoop) pending() []*evidencev1.ReadAlertsResponse_Update {
	return slices.DeleteFunc(slices.Clone(l.updates), func(u *evidencev1.ReadAlertsResponse_Update) bool {
		if u.GetBackfillSequence() != 0 {
			return u.GetBackfillSequence() <= l.backfilled
		}

		return u.GetTime() <= l.acknowledged
	})
}

func (l *fakeLoop) position() *evidencev1.LoopPosition {
	isDue := !l.wasRead || len(l.pending()) > 0

	return &evidencev1.LoopPosition{Tenant: tenantName, Judged: l.judged, Stored: l.judged, Due: isDue, Delay: l.delay.Milliseconds()}
}

func (l *fakeLoop) ListLoops(context.Context, *evidencev1.ListLoopsRequest, ...grpc.CallOption) (*evidencev1.ListLoopsResponse, error) {
	return &evidencev1.ListLoopsResponse{Loops: []*evidencev1.LoopPosition{l.position()}}, nil
}

func (l *fakeLoop) ReadAlerts(_ context.Context, in *evidencev1.ReadAlertsRequest, _ ...grpc.CallOption) (*evidencev1.ReadAlertsResponse, error) {
	l.wasRead = true
	l.acknowledged = in.GetAfter()
	l.backfilled = in.GetAfterBackfill()
	updates := l.pending()

	return &evidencev1.ReadAlertsResponse{Updates: updates[:min(len(updates), cmp.Or(l.perRead, len(updates)))], Position: l.position()}, nil
}

// fakeStores blames the owner of the lead alert, and has neither facts nor anomalies.
type fakeStores struct {
	// before, if set, precedes each explanation.
	before func(context.Context) error
	// causes replaces some owners.
	causes map[string]string
	// edits has the reports of the Kubernetes watcher.
	edits []evidence.Edit
	// hasSlowFacts makes each read of facts last until its deadline. expiredReads counts these reads.
	hasSlowFacts bool
	expiredReads int

	mu           sync.Mutex
	explanations int
	// confidence is the confidence of each cause.
	confidence float64
}

func (f *fakeStores) Explain(ctx context.Context, req explain.Request) (*explain.Result, error) {
	f.mu.Lock()
	f.explanations++
	before, confidence := f.before, f.confidence
	owner := cmp.Or(f.causes[req.Group.Lead().OwnerID], req.Group.Lead().OwnerID)
	f.mu.Unlock()

	if before != nil {
		if err := before(ctx); err != nil {
			return nil, err
		}
	}

	first := result.Cause{Entity: owner, Kind: knowledge.Errors, Title: owner + " fails", Confidence: confidence}

	d := result.Diagnosis{Verdict: result.Likely, Causes: []result.Cause{first}}

	for i, e := range f.edits {
		d.Changes = append(d.Changes, result.Change{Change: evidence.Change{Time: e.At(), Entity: e.Entity, Edit: &f.edits[i]}})
	}

	d.Facts.Entities = map[string]cause.Entity{}
	for id, node := range graph {
		d.Facts.Entities[id] = cause.Entity{IsTraced: node.IsTraced, Dependencies: node.Uses}
	}

	return &explain.Result{Diagnosis: d, Scene: &evidence.Snapshot{Edits: f.edits}, Arguments: &causeexplain.Arguments{}}, nil
}

func (f *fakeStores) Edits(context.Context, evidence.Range) ([]evidence.Edit, error) {
	return f.edits, nil
}

func (f *fakeStores) ForIncident(ctx context.Context, _, _ *diagnosisv1.Incident, _ []string, _ time.Time) *diagnosisv1.Difference {
	// A deadline can have passed before its timer has fired.
	if deadline, _ := ctx.Deadline(); f.hasSlowFacts && time.Now().Before(deadline) {
		<-ctx.Done()

		f.expiredReads++
	}

	return &diagnosisv1.Difference{}
}

func (*fakeStores) Sightings(context.Context) (map[string]facts.Sighting, error) {
	first := epoch.Add(5 * time.Second).UnixMilli()

	return map[string]facts.Sighting{
		"web":     {FirstWindow: first},
		"payment": {FirstWindow: first, PeerIDs: []string{"sqlite"}},
		"search":  {FirstWindow: first, PeerIDs: []string{"sqlite", "solr", "web"}},
	}, nil
}

func (*fakeStores) ListAnomalies(context.Context, *anomalyv1.ListAnomaliesRequest, ...grpc.CallOption) (*anomalyv1.ListAnomaliesResponse, error) {
	return &anomalyv1.ListAnomaliesResponse{}, nil
}

// fixture is a Follower with a real store.
type fixture struct {
	*Follower
	t      *testing.T
	dir    string
	db     *store.Store
	loop   fakeLoop
	stores fakeStores
}

func newFixture(t *testing.T) *fixture {
	t.Helper()

	f := &fixture{t: t, dir: t.TempDir()}
	f.restart()
	t.Cleanup(func() { require.NoError(t, f.db.Close()) })

	return f
}

// restart discards everything that is not stored. The loop forgets which updates were acknowledged.
func (f *fixture) restart() {
	var err error

	if f.db != nil {
		require.NoError(f.t, f.db.Close())
	}

	f.db, err = store.Open(nil, f.dir, 100, func(string, string) {})
	require.NoError(f.t, err)

	f.loop.acknowledged = 0

	f.Follower, err = New(Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: func() time.Time { return time.UnixMilli(max(at(0), f.loop.judged)) },
		Loops: &f.loop, Anomaly: &f.stores, Explainer: &f.stores, Facts: &f.stores, Store: f.db, Knowledge: knowledge.Default(),
	})
	require.NoError(f.t, err)
}

// run judges a range and applies its updates.
func (f *fixture) run(from, until time.Duration, harms ...harm) {
	f.loop.judge(f.t, from, until, harms...)
	f.drain()
}

func (f *fixture) drain() {
	for range 2 { // the second round has no updates
		for isBusy := true; isBusy; {
			isBusy = f.Step(f.t.Context())
		}
	}
}

func (f *fixture) records() []*diagnosisv1.IncidentRecord {
	records, err := f.db.Select(tenantName, 100, func(store.Entry) bool { return true })
	require.NoError(f.t, err)

	slices.Reverse(records)

	return records
}

// incidents returns all incidents, oldest first.
func (f *fixture) incidents() (incidents []*diagnosisv1.Incident) {
	for _, r := range f.records() {
		incidents = append(incidents, report.Public(r))
	}

	return incidents
}

// messages describes the messages of each incident, as in "1m30s opened warning payment".
func (f *fixture) messages() (all []string) {
	for _, i := range f.incidents() {
		for _, m := range i.GetMessages() {
			kind, severity := incidentreport.EnumWord(m.GetKind()), incidentreport.EnumWord(m.GetSeverity())
			all = append(all, strings.TrimSpace(fmt.Sprintf("%v %s %s %s", m.GetTime().AsTime().Sub(epoch), kind, severity, m.GetServiceId())))
		}
	}

	return all
}
