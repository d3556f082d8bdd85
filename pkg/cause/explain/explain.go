package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
)

// minUnalertedProbability is the probability from which a period without an alert has a cause.
const minUnalertedProbability = 0.3

// Story is the part of a diagnosis that does not depend on its cause. Only Fault is required.
type Story struct {
	// Fault is the time from the first to the latest harm. OngoingUntil is the present if the harm has not ended.
	Fault        evidence.Range `json:"fault"`
	OngoingUntil evidence.Time  `json:"ongoingUntil,omitempty"`
	// Affected has the IDs of the entities of the alerts. If it is empty, no alert has fired, and nothing confirms a cause.
	Affected []string `json:"affected,omitempty"`
	// Harmed is the worst harmed entity, and Impact states its harm.
	Harmed string `json:"harmed,omitempty"`
	Impact string `json:"impact,omitempty"`
	// Party answers who is harmed. It defaults to the callers of Harmed.
	Party string `json:"party,omitempty"`
	// Title replaces the title of the first cause, unless that names a Kubernetes object.
	Title string `json:"title,omitempty"`
	// Chronic is the name of an entry that has always failed.
	Chronic string `json:"chronic,omitempty"`
	// Requests is the harm whose traces may show a cohort.
	Requests *cohort.Harm `json:"requests,omitempty"`
	// Charts is sorted by descending harm. The ranking does not read it.
	Charts []result.Chart `json:"charts,omitempty"`
	// Previous is the entity of the first cause of the previous explanation.
	Previous string `json:"previous,omitempty"`
	// Blamed has the versions that are the first causes of the other incidents.
	Blamed []Version `json:"blamed,omitempty"`
}

// Version is a version of the service with an ID.
type Version struct {
	Entity string `json:"entity"`
	Name   string `json:"name"`
}

// resolved returns s with the IDs that its entities have in a comparison.
func (s Story) resolved(compared *Comparison) Story {
	s.Harmed = compared.Resolve(s.Harmed, "")
	s.Previous = compared.Resolve(s.Previous, "")
	s.Affected = slices.Clone(s.Affected)
	s.Charts = slices.Clone(s.Charts)

	for n, id := range s.Affected {
		s.Affected[n] = compared.Resolve(id, "")
	}

	for n, chart := range s.Charts {
		s.Charts[n].Owner = compared.Resolve(chart.Owner, "")
	}

	return s
}

// Arguments holds the arguments of Explain other than the scene and the knowledge base, so that the explanation can be repeated.
type Arguments struct {
	Story      Story           `json:"story"`
	Comparison Comparison      `json:"comparison"`
	Examples   []cause.Example `json:"examples,omitempty"`
	Outcomes   []cause.Outcome `json:"outcomes,omitempty"`
}

// Validate returns an error if Explain cannot be called with a, as may happen if a was read from a file.
func (a *Arguments) Validate() error {
	for n, chart := range a.Story.Charts {
		if len(chart.Series.Times) != len(chart.Series.Values) {
			return fmt.Errorf("chart %d must have one value for each of its times", n)
		}
	}

	return a.Comparison.Validate()
}

// Explain finds the cause of the facts of a comparison. scene is a result of change.WithEdits with the same identity table. The
// result has no causes if no fact speaks for any entity.
func Explain(story Story, compared *Comparison, scene *evidence.Snapshot, m cause.Model) result.Diagnosis {
	c := newInquiry(story, compared, scene, m)
	c.addChanges()

	d := result.Diagnosis{
		Window: evidence.Window{Fault: c.Fault, Baseline: compared.Baseline}, Verdict: result.Inconclusive,
		Changes: reportChanges(c.changes, nil), Facts: c.Input, Charts: c.Charts,
	}

	candidates := c.keepPrevious(cause.Rank(c.Input, m))
	isAlerted := len(c.Affected) > 0

	if len(candidates) == 0 || !isAlerted && (len(c.harmedEntities()) == 0 || candidates[0].Probability < minUnalertedProbability) {
		return change.Explain(scene, d)
	}

	t := teller{inquiry: c, window: d.Window}
	d = t.withCauses(d, candidates)

	if c.Requests != nil {
		harm := *c.Requests
		harm.Entry.Entity = c.Harmed
		harm.Window = d.Window

		d = cohort.Explain(scene, harm, c.chargedOwners(), d)
	}

	affected := c.Affected
	if !isAlerted {
		affected = c.harmedEntities()
	}

	for n := range d.Causes {
		d.Causes[n].Affected = sortedIDs(slices.Concat(affected, d.Causes[0].Path))
	}

	d = change.Explain(scene, d)
	c.retitle(&d.Causes[0])

	if !isAlerted {
		return d.Unconfirmed()
	}

	return d
}

// keepPrevious moves the previous cause to the front while it is tied with the most probable candidate.
func (c *inquiry) keepPrevious(candidates []cause.Candidate) []cause.Candidate {
	for n, candidate := range candidates {
		if candidate.Entity == c.Previous && candidates[0].Probability < tiedOdds*candidate.Probability {
			return slices.Concat(candidates[n:n+1], candidates[:n], candidates[n+1:])
		}
	}

	return candidates
}

// harmedEntities returns the entities that clearly have harm or make harmed calls.
func (c *inquiry) harmedEntities() (ids []string) {
	for _, f := range c.Facts {
		if f.Harm > 0 && f.IsClear() {
			ids = append(ids, f.Entity, f.Caller, f.Entry)
		}
	}

	return sortedIDs(ids)
}

// chargedOwners returns the entities whose spans or calls have the charged harm.
func (c *inquiry) chargedOwners() (ids []string) {
	for _, f := range c.Facts {
		if f.Source != fact.Charges || f.IsMinor {
			continue
		}

		ids = append(ids, f.Entity)

		// The spans of calls without an address name no peer.
		if c.Entities[f.Entity].IsUnnamed {
			ids = append(ids, f.Caller)
		}
	}

	return sortedIDs(ids)
}

// retitle adds the statement of a harm that has no count of harmed requests, or no onset.
func (c *inquiry) retitle(first *result.Cause) {
	switch {
	case c.Chronic != "":
		statement := c.Chronic + " has failed since it was first seen"

		first.Title = statement + ": " + first.Title
		first.Explanation = strings.TrimSpace(statement + ", so there is no healthy time to compare with. " + c.Impact + " " + first.HarmShare)
	case c.Title != "" && first.Object.Name == "":
		first.Title = c.Title
	}
}
