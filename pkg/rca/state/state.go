// Package state finds the periods in which entities were in a bad state, such as a crash loop or a
// full disk. A state needs no baseline. The table of metrics and the knowledge base define them.
package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// MaxPause is the longest time between two signs of one state. Kubernetes restarts a container and
// repeats an event at least every five minutes.
const MaxPause = 6 * time.Minute

// Period is the time in which an entity had a state. Its Fact is certain.
type Period struct {
	fact.Fact
	Range evidence.Range
	// Ongoing is true if no later data shows the end of the state.
	Ongoing bool
	// Resolved is true if the end was reported, and is not only the last sign of the state.
	Resolved bool
	// Severity is that of the symptom. It is empty for a state that only qualifies others.
	Severity string

	during fact.Symptom // a state that must overlap this one
}

// Find returns the periods of all states in s, sorted by start. It is safe for concurrent use.
func Find(s *evidence.Snapshot, base *knowledge.Base) []Period {
	all := slices.Concat(inMetrics(s), inExporters(s), inTexts(s, base))
	all = withoutWatched(s, lasting(qualified(all), base))

	var periods []Period
	for _, p := range append(all, inProblems(s)...) {
		definition := base.Symptom(p.Symptom)
		p.Severity = definition.Severity
		p.Strength = 1
		p.Onset = p.Range.Start
		p.Text = fmt.Sprintf("%s has %s. %s", entity.ServiceName(p.Entity), definition.Description, p.Text)
		periods = append(periods, p)
	}
	slices.SortStableFunc(periods, func(a, b Period) int {
		return cmp.Or(cmp.Compare(a.Range.Start, b.Range.Start), cmp.Compare(a.Text, b.Text))
	})
	return periods
}

// qualified replaces each period that requires another state by its overlaps with that state.
func qualified(all []Period) (periods []Period) {
	for _, p := range all {
		if p.during == "" {
			periods = append(periods, p)
			continue
		}

		for _, other := range all {
			if !p.isQualifiedBy(other) {
				continue
			}

			overlap := p
			overlap.Range.Start = max(p.Range.Start, other.Range.Start)
			overlap.Range.End = min(p.Range.End, other.Range.End)
			overlap.Ongoing = p.Ongoing && other.Ongoing
			periods = append(periods, overlap)
		}
	}
	return periods
}

func (p Period) isQualifiedBy(o Period) bool {
	if o.Symptom != p.during || o.Entity != p.Entity || !o.Range.Overlaps(p.Range) {
		return false
	}
	return o.Replica == p.Replica && o.container() == p.container()
}

// container returns the container that the labels of the metric of p name, or "".
func (p Period) container() string {
	if p.Series == nil {
		return ""
	}
	return cmp.Or(p.Series.Attributes["exported_container"], p.Series.Attributes["container"], p.Series.Attributes["k8s.container.name"])
}

// lasting applies the duration of the symptoms that have one but no text. It joins the overlapping
// periods of an entity, which may come from several series, and omits those that are too short.
func lasting(all []Period, base *knowledge.Base) (periods []Period) {
	slices.SortStableFunc(all, func(a, b Period) int { return cmp.Compare(a.Range.Start, b.Range.Start) })

	var joined []Period
	for _, p := range all {
		if definition := base.Symptom(p.Symptom); definition.Text != nil || definition.For == 0 {
			periods = append(periods, p)
			continue
		}

		i := slices.IndexFunc(joined, func(o Period) bool {
			return o.Symptom == p.Symptom && o.Entity == p.Entity && o.Range.Overlaps(p.Range)
		})
		if i < 0 {
			joined = append(joined, p)
			continue
		}

		earlier := &joined[i]
		earlier.Ongoing = earlier.Ongoing || p.Ongoing
		if p.Range.End >= earlier.Range.End {
			earlier.Range.End = p.Range.End
			earlier.Fact = p.Fact
		}
	}

	for _, p := range joined {
		if p.Range.Duration() >= base.Symptom(p.Symptom).For {
			periods = append(periods, p)
		}
	}
	return periods
}

// runs splits sorted times at pauses, and returns the ranges that last at least minLength.
func runs(times []evidence.Time, minLength time.Duration, ends func(previous, next evidence.Time) bool) (ranges []evidence.Range) {
	first := 0
	for i, t := range times {
		if i+1 < len(times) && times[i+1].Sub(t) <= MaxPause && !ends(t, times[i+1]) {
			continue
		}
		if t.Sub(times[first]) >= minLength {
			ranges = append(ranges, evidence.Range{Start: times[first] - 1, End: t})
		}

		first = i + 1
	}
	return ranges
}

// inTexts returns the states that Kubernetes events and log records show by recurring.
func inTexts(s *evidence.Snapshot, base *knowledge.Base) (periods []Period) {
	for _, definition := range base.Symptoms {
		if definition.Text == nil || definition.Severity == "" {
			continue
		}

		for _, m := range matches(s, definition) {
			slices.Sort(m.times)

			for _, r := range runs(m.times, definition.For, func(_, _ evidence.Time) bool { return false }) {
				if definition.Every > 0 && r.Duration() > time.Duration(m.occurrences(r))*definition.Every {
					continue
				}

				p := Period{Fact: m.Fact, Range: r, Ongoing: s.Range.End.Sub(r.End) <= MaxPause}
				if p.Ongoing {
					p.Range.End = max(r.End, s.Range.End)
				}

				periods = append(periods, p)
			}
		}
	}
	return periods
}

// match has the times at which the text of a symptom occurred in one instance or template.
type match struct {
	fact.Fact
	times  []evidence.Time
	counts map[evidence.Time]int64 // Change.Count
}

// occurrences returns the number of matches in r. Kubernetes reports a frequent event only every few
// minutes, but counts all occurrences.
func (m *match) occurrences(r evidence.Range) int64 {
	from, to := (&evidence.Series{Times: m.times}).Bounds(r)
	return max(int64(to-from), m.counts[m.times[to-1]]-m.counts[m.times[from]])
}

func matches(s *evidence.Snapshot, definition *knowledge.Symptom) (found []*match) {
	byInstance := map[[2]string]*match{}
	for _, c := range s.Changes {
		if c.Reason == "" || !definition.Text.MatchString(c.Reason+" "+c.Description) {
			continue
		}

		key := [2]string{c.Entity, c.Instance}
		if byInstance[key] == nil {
			byInstance[key] = &match{Fact: fact.Fact{Symptom: definition.Name, Entity: c.Entity}, counts: map[evidence.Time]int64{}}
			found = append(found, byInstance[key])
		}

		m := byInstance[key]
		m.Text = "Kubernetes repeats the event " + c.Reason + "."
		m.Quote = c.Description
		m.times = append(m.times, c.Time)
		m.counts[c.Time] = c.Count
	}

	for i := range s.Templates {
		t := &s.Templates[i]
		text := cmp.Or(t.Example, t.Text)
		if !definition.Text.MatchString(text) {
			continue
		}

		m := &match{Fact: fact.Fact{
			Symptom: definition.Name, Entity: t.Entity, Quote: text, Text: "Its logs report it.",
		}}
		for j := range s.Series {
			if rate := &s.Series[j]; rate.Signal == evidence.LogRecords && rate.Name == t.ID && rate.Entity == t.Entity {
				m.times = append(m.times, rate.Times...)
			}
		}

		found = append(found, m)
	}
	return found
}
