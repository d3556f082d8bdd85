package explain

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/summary"
)

const onset = evidence.Time(3_600_000)

// shop is a system in which web calls orders and search, and orders uses db.
type shop struct {
	Incident
	Comparison
	scene evidence.Snapshot
}

func newShop(alerts ...*alert.Alert) *shop {
	s := &shop{Incident: Incident{Group: alerts, Time: onset.Add(time.Minute)}}
	s.Entities = map[string]cause.Entity{
		"web":    {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"orders", "search"}},
		"orders": {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"db"}},
		"search": {Kind: evidence.Service, IsTraced: true},
		"db":     {Kind: evidence.Database},
	}

	return s
}

func (s *shop) explain() result.Diagnosis {
	return Explain(&s.Incident, &s.Comparison, &s.scene, cause.Model{})
}

func (s *shop) deploy(id, previous, version string, afterOnset time.Duration) {
	s.scene.Changes = append(s.scene.Changes, evidence.Change{
		Time: onset.Add(afterOnset), Kind: evidence.Deploy, Entity: id, Previous: previous, Version: version,
	})
}

// failures returns an alert for the requests to a route of web that fail in the work of owner.
func failures(route, owner string, count float64) *alert.Alert {
	part := alert.Part{Count: count}
	part.Role = summary.Request
	part.Message = summary.Message{Template: "out of stock", Text: "out of stock"}

	return &alert.Alert{
		Subject: detect.Subject{
			Operation: detect.Operation{Class: detect.Entry, Service: "web", Name: route}, Harm: detect.Harm{Kind: detect.Failed, Owner: owner},
		},
		Blame: alert.Blame{ServiceID: "web", OwnerID: owner}, Severity: alert.Critical, Start: int64(onset), Last: int64(onset.Add(time.Minute)),
		Total: detect.Tally{Requests: 2 * count, Harmed: count}, Parts: []alert.Part{part},
	}
}

func TestAlertNamesItsOwnerAndQuotesItsError(t *testing.T) {
	d := newShop(failures("GET /cart", "orders", 100)).explain()

	assert.Equal(t, result.Likely, d.Verdict)
	assert.Equal(t, `Requests fail in orders: "out of stock"`, d.Causes[0].Title)
	assert.Equal(t, []string{"orders", "web"}, d.Causes[0].Path)
}

func TestEachRequestCountsOnce(t *testing.T) {
	d := newShop(failures("GET /cart", "orders", 60), failures("POST /cart", "orders", 40), failures("", "orders", 100)).explain()

	require.Len(t, d.Facts.Facts, 1)
	assert.InDelta(t, 100, d.Facts.Facts[0].Harm, 0)
}

func TestLagShiftsThePeriod(t *testing.T) {
	a := failures("GET /cart", "orders", 100)
	a.Lag = 10 * time.Minute

	assert.Equal(t, onset.Add(-10*time.Minute), newShop(a).Incident.Query().Period.Start)
}

func TestBadStateOfAnotherIncidentExplainsTheHarm(t *testing.T) {
	full := &alert.Alert{Blame: alert.Blame{OwnerID: "db"}, Severity: alert.Warning, Start: int64(onset.Add(-time.Minute)), Statement: "db is down."}
	full.Class = detect.Entity
	full.Kind = detect.Kind(fact.Unreachable)

	s := newShop(failures("GET /cart", "orders", 100))
	s.Others = []incident.Group{{full}}

	assert.Equal(t, "db", s.explain().Causes[0].Entity)
}

func TestLikelyNeedsAClearLead(t *testing.T) {
	d := newShop(failures("GET /cart", "orders", 60), failures("GET /search", "search", 45)).explain()

	assert.Equal(t, result.Inconclusive, d.Verdict)
	require.Len(t, d.Causes, 2)
	assert.True(t, d.Causes[0].Tied)
	assert.True(t, d.Causes[1].Tied)
}

func TestConfirmedNeedsAControlFromTheTimeOfTheHarm(t *testing.T) {
	for isSequential, want := range map[bool]result.Verdict{false: result.Confirmed, true: result.Likely} {
		s := newShop(failures("GET /cart", "orders", 100))
		s.deploy("orders", "1", "2", 0)
		s.Facts = []*fact.Fact{{
			Source: fact.Spans, Symptom: fact.OwnErrors, Entity: "orders", Harm: 100, Strength: 1, Text: "100 requests fail.",
			Confined: "orders", Version: "2", IsSequential: isSequential,
		}}

		d := s.explain()
		assert.Equal(t, knowledge.BadDeploy, d.Causes[0].Kind)
		assert.Equal(t, want, d.Verdict)
	}
}

func TestRollbackDoesNotShiftTheBlame(t *testing.T) {
	for name, test := range map[string]struct {
		deploy, rollback time.Duration
		harmedVersions   []string
	}{
		"the rollback is nearer to the onset":    {deploy: -40 * time.Second, rollback: 5 * time.Second},
		"the restored version has the last harm": {deploy: -5 * time.Second, rollback: 40 * time.Second, harmedVersions: []string{"1", "2"}},
	} {
		s := newShop(failures("GET /cart", "orders", 100))
		s.deploy("orders", "1", "2", test.deploy)
		s.deploy("web", "7", "8", -2*time.Second)
		s.deploy("orders", "2", "1", test.rollback)
		s.Facts = []*fact.Fact{{
			Source: fact.Spans, Symptom: fact.OwnErrors, Entity: "orders", Harm: 100, Strength: 1, Text: "100 requests fail.", Versions: test.harmedVersions,
		}}

		first := s.explain().Causes[0]
		assert.Equal(t, "orders", first.Entity, name)
		assert.Equal(t, "2", first.Version, name)
	}
}

func TestChargeMovesToTheCallsThatHaveTheAddedTime(t *testing.T) {
	slow := failures("GET /cart", "orders", 100)
	slow.Kind = detect.Slow

	s := newShop(slow)
	s.Facts = []*fact.Fact{
		{Source: fact.Spans, Symptom: fact.CallLatency, Entity: "db", Caller: "orders", Harm: 90, Strength: 1, Text: "Queries are slow."},
		{Source: fact.Spans, Symptom: fact.SelfTime, Entity: "orders", Harm: 10, Strength: 1, Text: "orders is slower."},
	}

	assert.Equal(t, "Calls from orders to db are slow", s.explain().Causes[0].Title)
}

func TestRequestsThatHangWaitForAStoreWithLocks(t *testing.T) {
	hanging := failures("", "orders", 20)
	hanging.Class = detect.Request
	hanging.Kind = detect.Unfinished

	s := newShop(hanging)
	s.Facts = []*fact.Fact{
		{Source: fact.Spans, Symptom: fact.Working, Entity: "db", Caller: "orders", Strength: 1, Text: "Finished queries are fast."},
		{Source: fact.Metrics, Symptom: fact.HeldLocks, Entity: "db", Strength: 0.8, Text: "A table is locked.", Series: &evidence.Series{}},
	}

	assert.Equal(t, "db", s.explain().Causes[0].Entity)
}

func TestEarlierEpisodeIsNoPartOfAReturn(t *testing.T) {
	earlier, returned := failures("GET /cart", "orders", 100), failures("GET /cart", "orders", 50)
	earlier.Resolved = int64(onset.Add(2 * time.Minute))
	returned.Start = int64(onset.Add(10 * time.Minute))

	assert.Equal(t, incident.Group{returned}, LatestEpisode(incident.Group{earlier, returned}))
}
