package lifecycle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

func seconds(from, to int) evidence.Range {
	return evidence.Range{Start: evidence.Time(from * 1000), End: evidence.Time(to * 1000)}
}

// ongoing returns failures of the operation "GET /" of the service web, which are charged to their cause.
func ongoing(cause string, from, to int) (f rca.Incident) {
	f.Window.Fault = seconds(from, to)
	f.Ongoing = true
	f.Severity = incident.Warning
	f.Impact.Entities = []string{"web"}
	f.Episodes = []incident.Episode{{Entity: "web", Operation: "GET /", Harm: "failed", Peer: cause, Range: f.Window.Fault}}

	return explainedBy(cause, f)
}

func ended(cause string, from, to int) rca.Incident {
	f := ongoing(cause, from, to)
	f.Ongoing = false

	return f
}

func explainedBy(cause string, f rca.Incident) rca.Incident {
	f.Diagnosis = rca.Diagnosis{Verdict: result.Likely, Causes: []rca.Cause{{Entity: cause, Kind: knowledge.Errors, Title: cause}}}

	return f
}

func withSeverity(severity incident.Severity, f rca.Incident) rca.Incident {
	f.Severity = severity

	return f
}

// joined returns the first incident with the harm of the second.
func joined(first, second rca.Incident) rca.Incident {
	first.Episodes = slices.Concat(first.Episodes, second.Episodes)
	first.Window.Fault.Start = min(first.Window.Fault.Start, second.Window.Fault.Start)

	return first
}

// live returns a pass over the five seconds before now, in which web has served a request.
func live(now int, found ...rca.Incident) Pass {
	r := seconds(0, now)

	var times []evidence.Time
	for second := 5; second <= now; second += 5 {
		times = append(times, seconds(0, second).End)
	}

	detection := &rca.Detection{State: detect.NewState()}
	for _, f := range found {
		detection.Runs = append(detection.Runs, rca.Run{Incident: f.Incident})
	}

	// An incident has the diagnosis of its first run, or of a later one that outlasts it.
	explain := func(parts []rca.Part, _ bool) (*rca.Finding, error) {
		finding := detection.Describe(parts)

		for n, p := range parts {
			if n == 0 || found[p.Run].Ongoing && !found[parts[0].Run].Ongoing {
				finding.Diagnosis = found[p.Run].Diagnosis
			}
		}

		return finding, nil
	}

	return Pass{
		Snapshot: &evidence.Snapshot{
			Range: r, Complete: r.End, Series: []evidence.Series{{Entity: "web", Times: times}},
		},
		Detection: detection, Explain: explain,
		Written: seconds(now-5, now), Provisional: true, Now: r.End.UTC(),
	}
}

func edited(p Pass, edit func(*Pass)) Pass {
	edit(&p)

	return p
}

func isFinal(p *Pass)    { p.Provisional = false }
func isPartial(p *Pass)  { p.Snapshot.Partial = true }
func isRepeated(p *Pass) { p.Written = evidence.Range{} }

func stepAndDispatch(p Pass) []Update {
	updates, _ := Step(p)

	for _, u := range updates {
		if u.New != nil {
			Policy{Now: p.Now}.Dispatch(u.New, p.Snapshot.Range.End, !p.Provisional)
		}
	}

	return updates
}

// apply returns the cause and the messages of each incident, in the order of their first messages.
func apply(passes ...Pass) (incidents []string) {
	stored := map[string]*diagnosisv1.IncidentRecord{}

	for _, p := range passes {
		p.IDs = slices.Sorted(maps.Keys(stored))

		p.Stored = nil
		for _, id := range p.IDs {
			p.Stored = append(p.Stored, stored[id])
		}

		for _, u := range stepAndDispatch(p) {
			stored[u.ID()] = u.New
			if u.New == nil {
				delete(stored, u.ID())
			}
		}
	}

	for _, record := range stored {
		var words []string

		for _, m := range record.GetIncident().GetMessages() {
			kind := strings.ToLower(strings.TrimPrefix(m.GetKind().String(), "INCIDENT_MESSAGE_KIND_"))
			words = append(words, fmt.Sprint(m.GetTime().GetSeconds(), " ", kind))
		}

		incidents = append(incidents, strings.Join(words, ", ")+": "+report.FirstCause(record.GetIncident()).GetServiceId())
	}

	slices.Sort(incidents)

	return incidents
}

func TestStep(t *testing.T) {
	first := live(125, ongoing("a", 100, 120))
	doubted := func(now int) Pass { return live(now, explainedBy("b", ongoing("a", 100, now))) }
	graded := func(now int, s incident.Severity) Pass { return live(now, withSeverity(s, ongoing("a", 100, now))) }

	otherService := ongoing("b", 100, 135)
	otherService.Impact.Entities = []string{"admin"}

	otherOperation := ongoing("a", 200, 220)
	otherOperation.Episodes[0].Operation = "POST /checkout"

	inMetrics := ongoing("a", 90, 120)
	inMetrics.Episodes = []incident.Episode{{Kind: fact.Errors, Entity: "a", Range: inMetrics.Window.Fault}}

	for name, tc := range map[string]struct {
		passes []Pass
		want   []string
	}{
		"brief harm waits":              {[]Pass{live(110, ongoing("a", 100, 105))}, nil},
		"ended harm sends nothing":      {[]Pass{live(125, ended("a", 100, 115))}, []string{": a"}},
		"harm that ends resolves":       {[]Pass{first, live(140, ended("a", 100, 125))}, []string{"125 opened, 140 resolved: a"}},
		"brief disagreement is ignored": {[]Pass{first, doubted(130), graded(135, incident.Warning), doubted(140)}, []string{"125 opened: a"}},
		"lasting disagreement revises":  {[]Pass{first, doubted(130), doubted(140)}, []string{"125 opened, 140 cause_changed: b"}},
		"final pass revises at once":    {[]Pass{first, edited(doubted(130), isFinal)}, []string{"125 opened, 130 cause_changed: b"}},
		"one miss is ignored":           {[]Pass{first, live(130)}, []string{"125 opened: a"}},
		"lasting miss resolves":         {[]Pass{first, live(130), live(140)}, []string{"125 opened, 140 resolved: a"}},
		"partial snapshot shows no recovery": {
			[]Pass{first, edited(live(300), isPartial), edited(live(310), isPartial)}, []string{"125 opened: a"},
		},
		"earlier data changes nothing": {
			[]Pass{first, live(200, ongoing("a", 100, 200)), edited(live(150, ended("b", 100, 130)), isFinal)}, []string{"125 opened: a"},
		},
		"only a new peak escalates": {
			[]Pass{first, graded(130, incident.Critical), graded(135, incident.Warning), graded(140, incident.Critical)},
			[]string{"125 opened, 130 escalated: a"},
		},
		"same harm does not reopen": {
			[]Pass{first, live(210, ended("a", 100, 190)), live(305, ongoing("a", 100, 195))}, []string{"125 opened, 210 resolved: a"},
		},
		"only harm after the resolution reopens": {
			[]Pass{
				first, live(260, ended("a", 100, 190)), live(500, ongoing("a", 100, 240)), live(505, ended("a", 100, 190)),
				live(510, ongoing("a", 100, 240)), live(600, ongoing("a", 100, 595)),
			},
			[]string{"125 opened, 260 resolved, 600 opened: a"},
		},
		"new harm reopens": {
			[]Pass{first, live(210, ended("a", 100, 190)), live(305, ongoing("a", 100, 300))},
			[]string{"125 opened, 210 resolved, 305 opened: a"},
		},
		"harm that has opened another incident does not reopen": {
			[]Pass{
				first, live(210, ended("a", 100, 190)), live(320, ongoing("a", 300, 320)), live(325, ongoing("a", 100, 325)),
				live(400, ended("a", 100, 380)), live(520, ongoing("a", 100, 520)),
			},
			[]string{"125 opened, 210 resolved: a", "320 opened, 400 resolved, 520 opened: a"},
		},
		"harm that was charged to a caller does not reopen": {
			[]Pass{
				first, live(210, ended("a", 100, 190)), live(320, ongoing("web", 300, 320)), live(325, ongoing("a", 100, 325)),
				live(335, ongoing("a", 100, 335)),
			},
			[]string{"125 opened, 210 resolved: a", "320 opened, 335 cause_changed: a"},
		},
		"incident of another fault does not prevent reopening": {
			[]Pass{first, live(210, ended("a", 100, 190)), live(320, ongoing("b", 300, 320)), live(345, ongoing("a", 100, 345), ongoing("b", 300, 345))},
			[]string{"125 opened, 210 resolved, 345 opened: a", "320 opened: b"},
		},
		"new operation of the same owner is news": {
			[]Pass{first, live(220, ongoing("a", 100, 220), otherOperation)}, []string{"125 opened: a", "220 opened: a"},
		},
		"harm to other services is news": {
			[]Pass{first, live(140, otherService), live(150, otherService)}, []string{"125 opened, 150 resolved: a", "140 opened: b"},
		},
		"traces take over from metrics": {[]Pass{live(120, inMetrics), first}, []string{"120 opened: a"}},
		"explanation does not split": {
			[]Pass{live(125, joined(ongoing("a", 100, 120), ongoing("b", 100, 120))), live(140, ongoing("b", 100, 140), ongoing("a", 100, 140))},
			[]string{"125 opened: a"},
		},
		"incident stays open while any of its harm continues": {
			[]Pass{
				live(125, joined(ongoing("a", 100, 120), ongoing("b", 100, 120))),
				live(150, ended("a", 100, 130), ongoing("b", 100, 150)), live(160, ended("a", 100, 130), ongoing("b", 100, 160)),
			},
			[]string{"125 opened, 160 cause_changed: b"},
		},
		"cause with a later onset does not split": {
			[]Pass{first, live(230, joined(ongoing("b", 200, 230), ended("a", 100, 120))), live(240, joined(ongoing("b", 200, 240), ended("a", 100, 120)))},
			[]string{"125 opened, 230 spread, 240 cause_changed: b"},
		},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tc.want, apply(tc.passes...)) })
	}
}

func TestHarmThatCoversTwoAlertsReopensOnlyTheLaterIncident(t *testing.T) {
	returned := live(720, ongoing("a", 100, 720))
	returned.Snapshot.Range = seconds(420, 720)

	got := apply(
		live(125, ongoing("a", 100, 120)), live(210, ended("a", 100, 190)),
		live(320, ongoing("a", 300, 320)), live(400, ended("a", 300, 380)), returned,
	)
	require.Equal(t, []string{"125 opened, 210 resolved: a", "320 opened, 400 resolved, 720 opened: a"}, got)
}

func TestPagedIncidentRemainsAfterOnlyMinorAlertsAreLeft(t *testing.T) {
	next := func(p Pass, stored ...*diagnosisv1.IncidentRecord) []Update {
		for _, record := range stored {
			p.Stored = append(p.Stored, record)
			p.IDs = append(p.IDs, record.GetIncident().GetId())
		}

		return stepAndDispatch(p)
	}

	opened := next(live(125, ongoing("a", 100, 120)))[0].New
	resolved := next(live(210, ended("a", 100, 190)), opened)[0].New

	// Its paging alert has returned in another incident, which has the same owner as the alert that is left.
	other := proto.CloneOf(opened)
	other.Incident.Id = "other"

	left := resolved.GetIncident().GetAlerts()[0]
	left.Severity = diagnosisv1.Severity_SEVERITY_INFO
	left.Operation = "GET /minor"

	for _, u := range next(live(230, ongoing("a", 100, 230)), resolved, other) {
		require.NotNil(t, u.New, "an incident was withdrawn")
		require.Equal(t, diagnosisv1.Severity_SEVERITY_WARNING, u.New.GetIncident().GetSeverity())
	}
}

func TestIncidentsThatHavePagedStayApart(t *testing.T) {
	both := func(now int) Pass { return live(now, joined(ongoing("a", 100, now), ongoing("b", 110, now))) }
	passes := []Pass{live(125, ongoing("a", 100, 125)), live(130, ongoing("a", 100, 130), ongoing("b", 110, 130)), both(140), both(150)}

	require.Equal(t, []string{"125 opened: a", "130 opened: b"}, apply(passes...), "the harm of both continues")

	recovered := append(slices.Clone(passes), live(180, joined(ended("a", 100, 160), ended("b", 110, 160))))
	require.Equal(t, []string{"125 opened, 180 resolved: a", "130 opened, 180 resolved: b"}, apply(recovered...))

	for i := range passes {
		passes[i].Now = passes[i].Now.AddDate(0, 0, 1)
	}

	require.Equal(t, []string{"125 opened: a", "130 opened: b"}, apply(passes...), "a replay has the same incidents")
}

func TestIncidentOfRareOperationFollowsItsAlert(t *testing.T) {
	later := func(now int, status detect.Status) Pass {
		state := detect.NewState()
		state.Alerts = []*detect.Alert{{Owner: "a", Kind: harm.Failed, Status: status, Range: seconds(100, 120)}}

		p := edited(live(now), isFinal)
		p.Snapshot.Range.Start = seconds(0, now-300).End
		p.Detection.State = state

		return p
	}

	got := apply(live(125, ongoing("a", 100, 120)), later(2000, detect.Firing), later(3000, detect.Holding), later(4000, detect.Resolved))
	require.Equal(t, []string{"125 opened, 4000 resolved: a"}, got)
}

func TestResolvedIncidentChangesOnlyWithNewTelemetry(t *testing.T) {
	first := live(300, ended("a", 100, 200))
	later := func() Pass { return edited(live(400, explainedBy("b", ended("a", 100, 200))), isFinal) }

	late := later()
	late.Written = seconds(50, 400)

	grown := edited(later(), isRepeated)
	grown.Snapshot.Series = append(grown.Snapshot.Series, evidence.Series{Entity: "b", Times: []evidence.Time{150_000}})

	require.Equal(t, []string{": a"}, apply(first, later()), "later data")
	require.Equal(t, []string{": a"}, apply(first, edited(later(), isRepeated)), "restart")
	require.Equal(t, []string{": b"}, apply(first, late), "late data")
	require.Equal(t, []string{": b"}, apply(first, grown), "late data before a restart")
}

func TestRiseOfChronicFailuresInAMetricIsAnotherIncident(t *testing.T) {
	inMetric := func(f rca.Incident) rca.Incident {
		f.Episodes = []incident.Episode{{Kind: fact.Errors, Entity: "web", Range: f.Window.Fault}}
		return f
	}
	chronic := func(now int) rca.Incident {
		f := withSeverity(incident.Info, inMetric(ongoing("a", 10, now)))
		f.Chronic = true

		return f
	}

	got := apply(
		live(150, chronic(150)), live(320, chronic(320), inMetric(ongoing("b", 300, 320))),
		live(420, chronic(420), inMetric(ended("b", 300, 400))),
	)
	require.Equal(t, []string{"150 opened: a", "320 opened, 420 resolved: b"}, got)
}

func TestAnalysisWithoutACauseKeepsTheNamedOne(t *testing.T) {
	unexplained := func(f rca.Incident) rca.Incident {
		f.Diagnosis = rca.Diagnosis{Verdict: result.Inconclusive}
		return f
	}

	got := apply(
		live(125, ongoing("a", 100, 120)), live(130, unexplained(ongoing("a", 100, 130))),
		live(150, unexplained(ongoing("a", 100, 150))), live(180, unexplained(ended("a", 100, 160))),
		edited(live(190, unexplained(ended("a", 100, 160))), isFinal),
	)
	require.Equal(t, []string{"125 opened, 180 resolved: a"}, got)
}

func TestHarmIsLiveIfItIsOngoingAtThePresent(t *testing.T) {
	isLate := func(p *Pass) { p.Now = p.Now.Add(time.Hour) }
	isTruncated := func(p *Pass) { p.Truncated = true }
	hasStreamAt := func(second int) func(*Pass) {
		return func(p *Pass) { p.Streams = []evidence.Time{seconds(0, second).End} }
	}

	current := live(600, ongoing("a", 100, 600))
	late := edited(current, isLate)

	for name, tc := range map[string]struct {
		pass Pass
		want bool
	}{
		"current":                    {current, true},
		"no request since the harm":  {live(600, ongoing("a", 100, 130)), true},
		"ended":                      {live(600, ended("a", 100, 590)), false},
		"recording":                  {late, false},
		"delayed stream":             {edited(late, hasStreamAt(600)), true},
		"before the end of a stream": {edited(edited(late, hasStreamAt(630)), isTruncated), false},
		"other senders are not late": {edited(edited(late, hasStreamAt(600)), isTruncated), true},
		"long before another stream": {edited(late, hasStreamAt(3000)), false},
		"long after another stream":  {edited(late, hasStreamAt(200)), false},
	} {
		updates, _ := Step(tc.pass)
		require.Len(t, updates, 1, name)
		require.Equal(t, tc.want, updates[0].New.GetIncident().GetLive(), name)
	}
}

func TestRecordedIncidentBecomesLiveIfItIsFoundAtThePresent(t *testing.T) {
	stop := live(140, ongoing("a", 100, 130))
	stop.Now = seconds(0, 600).End.UTC()

	updates, _ := Step(stop)
	require.False(t, updates[0].New.GetIncident().GetLive())

	stored := []*diagnosisv1.IncidentRecord{updates[0].New}
	withStored := func(p *Pass) { p.Stored = stored }

	updates, _ = Step(edited(live(600), withStored))
	require.False(t, updates[0].New.GetIncident().GetLive(), "its harm was not found")

	updates, _ = Step(edited(live(600, ongoing("a", 100, 130)), withStored))
	require.True(t, updates[0].New.GetIncident().GetLive())
}

func TestDrainingBacklogDoesNotReplaceTheOutage(t *testing.T) {
	pass := func(now int, fault knowledge.Kind, kind harm.Kind) Pass {
		f := ongoing("worker", 100, now)
		f.Diagnosis.Causes[0].Kind = fault
		f.Impact.Worst = &harm.Harm{Entry: &evidence.Entry{Entity: "web"}, Kind: kind}

		return edited(live(now, f), isFinal)
	}

	down := pass(125, knowledge.Down, harm.Unfinished)

	require.Equal(t, []string{"125 opened: worker"}, apply(down, pass(150, knowledge.ConsumerLag, harm.Slow)))
	require.Equal(t, []string{"125 opened, 150 cause_changed: worker"}, apply(down, pass(150, knowledge.ConsumerLag, harm.Unfinished)))
}
