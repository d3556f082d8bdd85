package lifecycle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
)

func TestConcurrentFaultsWithACommonSymptomAreTwoIncidents(t *testing.T) {
	inMetrics := func(f rca.Incident) rca.Incident {
		f.Episodes = []incident.Episode{
			{Kind: fact.Errors, Entity: "web", Range: f.Window.Fault},
			{Kind: fact.Errors, Entity: f.Diagnosis.Causes[0].Entity, Range: f.Window.Fault},
		}

		return f
	}

	got := apply(
		live(160, inMetrics(ongoing("a", 100, 160))),
		live(280, inMetrics(ongoing("a", 100, 280))),
		live(340, inMetrics(ongoing("a", 100, 340)), inMetrics(ongoing("b", 220, 340))),
		live(460, inMetrics(ended("a", 100, 340)), inMetrics(ongoing("b", 220, 460))),
		live(640, inMetrics(ended("a", 100, 340)), inMetrics(ended("b", 220, 520))),
	)
	require.Equal(t, []string{"160 opened, 460 resolved: a", "340 opened, 640 resolved: b"}, got)
}

func TestSlowdownThatLateSpansDivideOpensOnce(t *testing.T) {
	slow := func(owner string, from, to int) rca.Incident {
		f := explainedBy("db", ongoing(owner, from, to))
		f.Episodes[0].Harm = "slow"

		return f
	}

	got := apply(live(295, slow("api", 100, 295)), live(300, slow("db", 100, 230), slow("api", 230, 300)))
	require.Equal(t, []string{"295 opened: db"}, got)
}

func TestChronicIncidentDoesNotKeepAnotherOpen(t *testing.T) {
	chronic := func(to int) rca.Incident {
		f := ongoing("a", 5, to)
		f.Chronic = true
		f.Episodes[0].Operation = "POST /beacon"

		return f
	}

	got := apply(
		live(150, chronic(150)), live(320, chronic(320), ongoing("a", 300, 320)),
		live(330, chronic(330)), live(345, chronic(345)),
	)
	require.Equal(t, []string{"150 opened: a", "320 opened, 345 resolved: a"}, got)
}

func TestMinorSymptomDoesNotReopenAPage(t *testing.T) {
	memory := withSeverity(incident.Info, ongoing("web", 110, 600))
	memory.Episodes = []incident.Episode{{Kind: fact.Memory, Entity: "web", Range: memory.Window.Fault}}

	later := live(800, memory)
	later.Snapshot.Range = seconds(500, 800)

	got := apply(live(125, ongoing("a", 100, 125)), live(220, ended("a", 100, 190)), later)
	require.Equal(t, []string{"125 opened, 220 resolved: a"}, got)
}

func TestWorkloadThatGetsTheNameOfADependencyOpensOnce(t *testing.T) {
	crashing := func(id string, to int) rca.Incident {
		f := ongoing(id, 100, to)
		f.Episodes = []incident.Episode{{Kind: "crash_loop", Entity: id, Range: f.Window.Fault}}
		f.Diagnosis.Causes[0].Object = kube.Object{Kind: "Deployment", Namespace: "shop", Name: "redis"}
		f.Diagnosis.Causes[0].Problem = kube.CrashLoop

		return f
	}

	got := apply(live(150, crashing("redis", 150)), live(220, crashing("redis@redis", 220)), live(240, crashing("redis@redis", 240)))
	require.Equal(t, []string{"150 opened, 220 cause_changed: redis@redis"}, got)
}

func TestRejectedChangeBecomesTheCauseOnlyEarlyOrIfConfirmed(t *testing.T) {
	blaming := func(id string, verdict result.Verdict, to int) Pass {
		deploy := evidence.Change{Time: seconds(90, 90).Start, Kind: evidence.Deploy, Entity: "api"}

		f := explainedBy(id, ongoing("provider", 100, to))
		f.Diagnosis.Verdict = verdict
		f.Diagnosis.Changes = []result.Change{{Change: deploy, Implicated: id == "api"}}

		return live(to, f)
	}

	revise := func(at int, verdict result.Verdict) string {
		return apply(blaming("provider", result.Likely, at), blaming("api", verdict, at+5), blaming("api", verdict, at+20))[0]
	}

	require.Equal(t, "300 opened: provider", revise(300, result.Likely))
	require.Contains(t, revise(300, result.Confirmed), ": api")
	require.Contains(t, revise(130, result.Likely), ": api")
}
