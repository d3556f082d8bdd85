package lifecycle

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// The generated harm begins after firstOnset, and the analyses end at lastSecond.
const (
	firstOnset = 100
	lastSecond = 600
)

// plannedHarm is harm that a detector reports from its second 20, and until 20 s after its end as ongoing.
type plannedHarm struct {
	key        alert.Key
	start, end int
	// pagesAt is the second from which it has paging severity. It may follow the end.
	pagesAt int
}

// drawHarms returns harms with distinct keys in the services of one application.
func drawHarms(t *rapid.T, application string) []plannedHarm {
	one := rapid.Custom(func(t *rapid.T) (h plannedHarm) {
		pick := func(names ...string) string { return rapid.SampledFrom(names).Draw(t, "name") }

		h.key = alert.Key{
			Service: application + pick("-web", "-admin"), Operation: pick("GET /", "POST /"), Owner: application + pick("-db", "-cache"),
			Kind: pick("failed", "slow"),
		}
		h.start = firstOnset + 10*rapid.IntRange(0, 15).Draw(t, "start")
		h.end = h.start + 10*rapid.IntRange(2, 25).Draw(t, "length")
		h.pagesAt = h.start + 10*rapid.IntRange(2, 15).Draw(t, "delay")

		return h
	})

	return rapid.SliceOfNDistinct(one, 1, 5, func(h plannedHarm) alert.Key { return h.key }).Draw(t, application)
}

func (h plannedHarm) at(now int) rca.Incident {
	f := ongoing(h.key.Owner, h.start, min(h.end, now))
	f.Ongoing = now < h.end+20
	f.Impact.Entities = []string{h.key.Service}
	f.Episodes[0].Entity = h.key.Service
	f.Episodes[0].Operation = h.key.Operation
	f.Episodes[0].Harm = h.key.Kind

	if min(h.end, now) < h.pagesAt {
		f.Severity = incident.Info
	}

	return f
}

// simulate runs each analysis a number of times, and returns the messages.
func simulate(harms []plannedHarm, isExplained bool, repetitions int) []incidentreport.Message {
	var stored timeline

	for now := firstOnset; now <= lastSecond; now += 10 {
		var found []rca.Incident

		for _, h := range harms {
			if now >= h.start+20 {
				found = append(found, h.at(now))
			}
		}

		p := live(now, found...)
		if !isExplained {
			p.Explain = func([]rca.Part, bool) (*rca.Finding, error) { return nil, errors.New("it has failed") }
		}

		for range repetitions {
			stored.step(p)
		}
	}

	var incidents []*diagnosisv1.Incident
	for _, record := range stored {
		incidents = append(incidents, record.GetIncident())
	}

	return incidentreport.Messages(incidents...)
}

func pagesOf(messages []incidentreport.Message) (pages []string) {
	for _, m := range messages {
		if m.IsPage {
			pages = append(pages, fmt.Sprint(m.GetTime().GetSeconds(), m.GetAlerts()))
		}
	}

	return pages
}

func TestEachPagingAlertIsNamedOnceWithinAMinute(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		harms := drawHarms(t, "shop")
		messages := simulate(harms, rapid.Bool().Draw(t, "isExplained"), 1)

		for _, h := range harms {
			name := incidentreport.AlertName(&diagnosisv1.IncidentAlert{ServiceId: h.key.Service, Operation: h.key.Operation, OwnerId: h.key.Owner, Kind: h.key.Kind})

			var delays []int

			for _, m := range messages {
				if slices.Contains(m.GetAlerts(), name) {
					delays = append(delays, int(m.GetTime().GetSeconds())-h.pagesAt)
				}
			}

			if h.pagesAt > h.end {
				require.Empty(t, delays, name)
				continue
			}

			require.Len(t, delays, 1, name)
			require.Less(t, delays[0], 60, name)
		}
	})
}

func TestUnrelatedApplicationsHaveTheUnionOfTheirPages(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		shop, blog := drawHarms(t, "shop"), drawHarms(t, "blog")
		isExplained := rapid.Bool().Draw(t, "isExplained")

		separate := slices.Concat(simulate(shop, isExplained, 1), simulate(blog, isExplained, 1))
		require.ElementsMatch(t, pagesOf(separate), pagesOf(simulate(slices.Concat(shop, blog), isExplained, 1)))
	})
}

// A process that is killed after a commit repeats that analysis.
func TestRepeatedAnalysesRepeatNoPage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		harms := drawHarms(t, "shop")
		isExplained := rapid.Bool().Draw(t, "isExplained")

		require.ElementsMatch(t, pagesOf(simulate(harms, isExplained, 1)), pagesOf(simulate(harms, isExplained, 2)))
	})
}

func TestSharedDatabaseSendsOnePageWithoutADiagnosis(t *testing.T) {
	var harms []plannedHarm

	for n := range 20 {
		key := alert.Key{Service: fmt.Sprint("service-", n), Operation: "GET /", Owner: "db", Kind: "failed"}
		harms = append(harms, plannedHarm{key: key, start: firstOnset + 2*n, end: 300})
	}

	require.Len(t, pagesOf(simulate(harms, false, 1)), 1)
}

func TestUpgradeRepeatsNoPage(t *testing.T) {
	var stored timeline

	stored.step(live(125, ongoing("a", 100, 120)))
	stored[0].Incident.Alerts = nil

	stored.step(live(300, ongoing("a", 100, 300)))
	require.Len(t, stored, 1)
	require.Len(t, stored[0].GetIncident().GetMessages(), 1)
}
