package reconcile

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/symptom"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

func seconds(from, to int) evidence.Range {
	return evidence.Range{Start: evidence.Time(from * 1000), End: evidence.Time(to * 1000)}
}

func ongoing(cause string, from, to int) (f rca.Incident) {
	f.Window.Fault, f.Ongoing = seconds(from, to), true
	f.Impact.Entities = []string{"web"}
	f.Episodes = []symptom.Episode{{Entity: cause, Range: f.Window.Fault}}
	f.Diagnosis = rca.Diagnosis{Verdict: rank.Likely, Causes: []rca.Cause{{Entity: cause, Kind: knowledge.Errors, Title: cause}}}
	return f
}

// livePass analyzes the five seconds of service "a" that precede now.
func livePass(now int, found ...rca.Incident) Pass {
	r := seconds(0, now)
	return Pass{
		Snapshot: &evidence.Snapshot{Range: r, Complete: r.End, Series: []evidence.Series{{Entity: "a", Times: []evidence.Time{r.End}}}},
		Found:    found, Range: seconds(now-5, now), Written: seconds(now-5, now), Provisional: true, Now: r.End.UTC(),
	}
}

func replayed(p Pass) Pass {
	p.Now = p.Now.AddDate(0, 0, 1)
	return p
}

func TestReconcile(t *testing.T) {
	opened := livePass(125, ongoing("a", 100, 120))
	merged := func(now int) Pass {
		f := ongoing("b", 200, now-5)
		f.Window.Fault = seconds(100, now-5)
		return livePass(now, f)
	}
	final, rewritten, partial := livePass(130, ongoing("b", 105, 125)), livePass(300), livePass(300)
	final.Provisional = false
	rewritten.Provisional, rewritten.Range, rewritten.Written = false, seconds(0, 300), seconds(0, 300)
	partial.Provisional, partial.Snapshot.Partial = false, true
	for name, tc := range map[string]struct {
		passes []Pass
		// want lists the incidents by ID, with the second at which each was created.
		want string
	}{
		"brief symptoms wait": {[]Pass{livePass(110, ongoing("a", 100, 105))}, ""},
		"brief disagreements are ignored": {
			[]Pass{opened, livePass(130, ongoing("b", 100, 125)), livePass(135, ongoing("a", 100, 130)), livePass(140, ongoing("b", 100, 135))}, "125 a open",
		},
		"lasting disagreement revises":   {[]Pass{opened, livePass(130, ongoing("b", 100, 125)), livePass(140, ongoing("b", 100, 135))}, "125 b open revised"},
		"final pass revises at once":     {[]Pass{opened, final}, "125 b open revised"},
		"one miss is ignored":            {[]Pass{opened, livePass(130)}, "125 a open"},
		"recent incident is withdrawn":   {[]Pass{replayed(opened), replayed(livePass(130)), replayed(livePass(140))}, ""},
		"live one is resolved":           {[]Pass{opened, livePass(130), livePass(140)}, "125 a"},
		"established one is resolved":    {[]Pass{opened, livePass(300), livePass(310)}, "125 a"},
		"late data withdraws":            {[]Pass{opened, rewritten}, ""},
		"partial snapshot is ignored":    {[]Pass{opened, partial}, "125 a open"},
		"later fault does not overwrite": {[]Pass{opened, merged(230), merged(240)}, "125 a 230 b open"},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tc.want, apply(tc.passes)) })
	}
}

func TestResolvedIncidentChangesOnlyWithNewTelemetry(t *testing.T) {
	pass := func(now int, cause string, start int, written evidence.Range) Pass {
		p := livePass(now, ongoing(cause, start, 200))
		p.Found[0].Ongoing, p.Provisional, p.Range, p.Written = false, false, seconds(0, now), written
		return p
	}
	var none evidence.Range
	first, grown := pass(300, "a", 100, seconds(0, 300)), pass(400, "b", 100, none)
	grown.Snapshot.Series[0].Times = []evidence.Time{150_000}
	for name, tc := range map[string]struct {
		pass Pass
		want string
	}{
		"restart":                    {pass(400, "b", 100, none), "300 a"},
		"restart with another onset": {pass(400, "b", 150, none), "300 a"},
		"later data":                 {pass(400, "b", 100, seconds(395, 400)), "300 a"},
		"late data":                  {pass(400, "b", 100, seconds(50, 400)), "300 b revised"},
		"late data before a restart": {grown, "300 b revised"},
	} {
		require.Equal(t, tc.want, apply([]Pass{first, tc.pass}), name)
	}
}

func resolved(cause string, from, to int) rca.Incident {
	f := ongoing(cause, from, to)
	f.Ongoing = false
	return f
}

func TestAnalysisOfIncompleteDataIsReplacedAtAnyAge(t *testing.T) {
	pass := func(now, complete int, found ...rca.Incident) Pass {
		p := livePass(300, found...)
		p.Snapshot.Series[0].Times = []evidence.Time{150_000}
		p.Snapshot.Complete = seconds(0, complete).End
		p.Provisional = false
		p.Now = seconds(0, now).End.UTC()
		return p
	}
	first := pass(1000, 0, resolved("a", 100, 200))
	require.Equal(t, "1000 b revised", apply([]Pass{first, pass(1100, 300, resolved("b", 100, 200))}))
	require.Empty(t, apply([]Pass{first, pass(1100, 300)}))
}

func TestIncidentIsWithdrawnWhenMergedIntoAnother(t *testing.T) {
	split := livePass(140, ongoing("a", 100, 135), resolved("b", 101, 115))
	merged := []Pass{livePass(220, ongoing("a", 100, 215)), livePass(230, ongoing("a", 100, 225))}
	notified := livePass(125, ongoing("a", 100, 120), ongoing("b", 101, 120))
	later := livePass(160, ongoing("a", 100, 155), resolved("b", 135, 150))
	require.Equal(t, "140 a open", apply(append([]Pass{split}, merged...)))
	require.Equal(t, "125 a open 125 b", apply(append([]Pass{notified, split}, merged...)), "a notification links to b")
	require.Equal(t, "160 a open 160 b", apply(append([]Pass{later}, merged...)), "b has another onset")
}

func TestIncidentDoesNotBecomeThatOfOtherServices(t *testing.T) {
	unrelated := ongoing("b", 100, 135)
	unrelated.Impact.Entities = []string{"admin"}

	passes := []Pass{livePass(125, ongoing("a", 100, 120)), livePass(140, unrelated), livePass(150, unrelated)}
	require.Equal(t, "140 b open 125 a", apply(passes))
}

func apply(passes []Pass) string {
	stored := map[string]*diagnosisv1.IncidentRecord{}
	for _, p := range passes {
		p.Stored = slices.Collect(maps.Values(stored))
		updates, _ := Reconcile(p)
		for _, u := range updates {
			if stored[u.ID()] = u.New; u.New == nil {
				delete(stored, u.ID())
			}
		}
	}
	var words []string
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		r := stored[key]
		if words = append(words, fmt.Sprint(r.GetCreateTime().GetSeconds()), causeOf(r)); report.IsOpen(r.GetIncident()) {
			words = append(words, "open")
		}

		for _, e := range r.GetIncident().GetTimeline() {
			if e.GetKind() == diagnosisv1.TimelineEventKind_TIMELINE_EVENT_KIND_CAUSE_CHANGED {
				words = append(words, "revised")
			}
		}
	}
	return strings.Join(words, " ")
}

func TestOnlyNewHarmReopensAnIncident(t *testing.T) {
	for end, want := range map[int]string{190: "125 a", 195: "125 a", 300: "125 a open"} {
		passes := []Pass{
			livePass(125, ongoing("a", 100, 120)),
			livePass(210, resolved("a", 100, 190)),
			livePass(305, ongoing("a", 100, end)),
		}

		// Later points in the time of the incident allow a new diagnosis.
		passes[2].Snapshot.Series[0].Times = []evidence.Time{150_000, 305_000}
		require.Equal(t, want, apply(passes), "harm until %d s", end)
	}
}
