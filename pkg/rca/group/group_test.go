package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

type noEvidence struct{}

func (noEvidence) RunFollows(_, _ int) string            { return "" }
func (noEvidence) IncidentFollows(_, _ *Incident) string { return "" }

func failure(run int, service, owner string, start evidence.Time) *Member {
	return &Member{Alert: &alert.Alert{
		Key:   alert.Key{Service: service, Owner: owner, Kind: string(harm.Failed)},
		Range: evidence.Range{Start: start, End: 600_000}, Severity: harm.Warning, Observation: &alert.Observation{Run: run},
	}}
}

func TestAlertsShareAnIncidentOnlyWithTheirOwner(t *testing.T) {
	const start = 60_000

	sidecarOn := func(host string) string { return entity.Service{Name: "redis@localhost", Namespace: host}.ID() }

	tests := []struct {
		name          string
		first, second *Member
		wantIncidents int
	}{
		{name: "one owner", first: failure(0, "web", "db", start), second: failure(1, "api", "db", start), wantIncidents: 1},
		{name: "two owners", first: failure(0, "web", "db", start), second: failure(1, "web", "cache", start), wantIncidents: 2},
		{name: "one owner, minutes apart", first: failure(0, "web", "db", start), second: failure(1, "api", "db", 5*start), wantIncidents: 2},
		{name: "the sidecars of one service", first: failure(0, "web", sidecarOn("a"), start), second: failure(1, "web", sidecarOn("b"), start), wantIncidents: 1},
		{name: "the sidecars of two services", first: failure(0, "web", sidecarOn("a"), start), second: failure(1, "api", sidecarOn("b"), start), wantIncidents: 2},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			require.Len(t, Assign(nil, []*Member{test.first, test.second}, noEvidence{}), test.wantIncidents)
		})
	}
}

// firstFollowsSecond says that run 0 follows from run 1.
type firstFollowsSecond struct{ noEvidence }

func (firstFollowsSecond) RunFollows(effect, cause int) string {
	if effect == 0 && cause == 1 {
		return "it waits"
	}

	return ""
}

func TestCauseDoesNotJoinAnAlertThatPagedLongBeforeIt(t *testing.T) {
	const start = 60_000

	for delay, wantIncidents := range map[time.Duration]int{time.Minute: 1, 5 * time.Minute: 2} {
		effect := failure(0, "web", "web", start)
		effect.Announced = true

		cause := failure(1, "web", "cache", evidence.Time(start).Add(delay))
		open := &Incident{Members: []*Member{effect}, HasPaged: true}

		require.Len(t, Assign([]*Incident{open}, []*Member{cause}, firstFollowsSecond{}), wantIncidents, delay)
	}
}
