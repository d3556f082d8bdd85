package incidentcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// The widths of the texts in a row of a replay.
const (
	maxImpactWidth = 64
	maxCauseWidth  = 64
)

// Replay lists the incidents of recorded telemetry. Its rows are numbered from 1.
type Replay struct {
	// Paged has the incidents that would have paged, and Quiet the others. Both are sorted by start time.
	Paged, Quiet []*diagnosisv1.Incident
}

// NewReplay does not modify incidents.
func NewReplay(incidents []*diagnosisv1.Incident) (r Replay) {
	byStart := func(a, b *diagnosisv1.Incident) int { return onset(a).Compare(onset(b)) }

	for _, i := range slices.SortedStableFunc(slices.Values(incidents), byStart) {
		if _, hasPaged := firstPage(i); hasPaged {
			r.Paged = append(r.Paged, i)
		} else {
			r.Quiet = append(r.Quiet, i)
		}
	}

	return r
}

// Rows returns the incidents in the order of their numbers.
func (r Replay) Rows() []*diagnosisv1.Incident { return slices.Concat(r.Paged, r.Quiet) }

// Format returns one line for each incident.
func (r Replay) Format() string {
	rows := r.Rows()
	if len(rows) == 0 {
		return FormatIncidents(nil)
	}

	// One table aligns both lists.
	t := cli.Table{{"#", "START", "LASTED", "PAGED", "IMPACT", "CAUSE"}}
	layout := startLayout(rows)

	for n, i := range rows {
		view := incidentview.Of(i)

		delay := ""
		if page, hasPaged := firstPage(i); hasPaged {
			delay = "+" + shortDuration(page.Sub(onset(i)))
		}

		t.Row(strconv.Itoa(n+1), onset(i).Format(layout), duration(i), delay, cut(impactOf(i), maxImpactWidth), cut(likelyCause(view), maxCauseWidth))
	}

	for _, column := range []int{0, 2, 3} {
		alignRight(t, column)
	}

	lines := slices.Collect(strings.Lines(t.Format("")))
	paged, quiet := strings.Join(lines[1:1+len(r.Paged)], ""), strings.Join(lines[1+len(r.Paged):], "")

	if len(r.Paged) == 0 {
		return phrase.Plural(float64(len(r.Quiet)), "incident") + " would not have paged:\n" + lines[0] + quiet
	}

	text := phrase.Plural(float64(len(r.Paged)), "incident") + " would have paged you:\n" + lines[0] + paged
	if len(r.Quiet) > 0 {
		text += "\n" + phrase.Plural(float64(len(r.Quiet)), "incident") + " would not have paged:\n" + quiet
	}

	return text
}

// likelyCause returns the cause with its error. It states any certainty other than "likely".
func likelyCause(view *diagnosisv1.IncidentView) string {
	candidates := view.GetCandidates()
	if len(candidates) == 0 {
		return "unknown"
	}

	first := candidates[0]

	text := first.GetTitle()
	if !strings.Contains(text, first.GetError()) {
		text += ": " + first.GetError()
	}

	switch view.GetCertainty() {
	case diagnosisv1.Certainty_CERTAINTY_LIKELY:
		return text
	case diagnosisv1.Certainty_CERTAINTY_POSSIBLE, diagnosisv1.Certainty_CERTAINTY_TWO_CANDIDATES:
		return describeSuspects(candidates, text)
	default:
		return cmp.Or(incidentreport.EnumWord(view.GetCertainty()), "unknown") + ": " + text
	}
}

// describeSuspects returns the names of several suspects, or else the description of the only one.
func describeSuspects(candidates []*diagnosisv1.Candidate, description string) string {
	if len(candidates) == 1 {
		return "suspect: " + description
	}

	var names []string
	for _, c := range candidates {
		names = append(names, c.GetEntity())
	}

	return "suspects: " + strings.Join(names, ", ")
}

// firstPage returns the time of the first page of i, and whether it has one.
func firstPage(i *diagnosisv1.Incident) (time.Time, bool) {
	for _, m := range incidentreport.Messages(i) {
		if m.IsPage {
			return m.GetTime().AsTime(), true
		}
	}

	return time.Time{}, false
}

// startLayout omits the date if all incidents begin on one day.
func startLayout(incidents []*diagnosisv1.Incident) string {
	for _, i := range incidents {
		if onset(i).Format(time.DateOnly) != onset(incidents[0]).Format(time.DateOnly) {
			return "2006-01-02 15:04"
		}
	}

	return "15:04"
}

func alignRight(t cli.Table, column int) {
	columnWidth := 0
	for _, row := range t {
		columnWidth = max(columnWidth, width(row[column]))
	}

	for _, row := range t {
		row[column] = fmt.Sprintf("%*s", columnWidth, row[column])
	}
}
