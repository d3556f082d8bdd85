package event

import (
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/phrase"
)

const (
	// MaxPageWords limits the first message about an incident. Any text between spaces counts as a word.
	MaxPageWords = 70
	// linkWords is the part of MaxPageWords that a receiver may use for its links.
	linkWords = 7
	// minQuoteWords is the length to which errors and facts are cut before any other text is. It is a guess.
	minQuoteWords = 12

	nextStep = "Next step"

	// cutMark ends a text from which words were removed.
	cutMark = "…"
)

// Page is the first message about an incident. Its strings are single lines of plain text.
type Page struct {
	Severity string
	// Place names the environment, cluster, namespace, tenant and team. It may be empty.
	Place string
	// Title is the impact.
	Title string
	// Now and Before are the figures of the impact, and Since is a phrase with its onset. Each may be empty.
	Now, Before, Since string
	Lines              []Line
	// Command carries out the next step. It is not a part of String, because a destination must show it unchanged or not at all.
	Command string
}

// Line is a labeled statement. Its label or its text may be empty.
type Line struct {
	Label, Text string
	Kind        LineKind
}

// LineKind determines how a line is shown and shortened.
type LineKind int

// The kinds of lines.
const (
	// Statement is a cause, an action or a note.
	Statement LineKind = iota
	// Error quotes the error of the preceding cause.
	Error
	// Fact supports the preceding cause.
	Fact
	// Code is the frame that has raised the preceding error.
	Code
)

// Page returns the first message about the incident of m. It leaves room for links within MaxPageWords.
func (m Message) Page() *Page {
	if p := m.wholePage(); p.excessWords() <= 0 {
		return p
	}

	m.Incident.View = m.Incident.View.withoutDetails()

	p := m.wholePage()
	_, quotes := p.texts()
	cutLongest(quotes, p.excessWords(), minQuoteWords)

	// A few whole statements say more than many cut ones. The origin repeats the first suspect.
	for _, label := range []string{"Fact", "Origin", "Suspect C"} {
		if p.excessWords() > 0 {
			p.remove(label)
		}
	}

	texts, _ := p.texts()
	cutLongest(texts, p.excessWords(), 1)

	return p
}

// ClosedPage replaces the first message about an incident that has ended.
func (m Message) ClosedPage() *Page {
	p := m.Page()
	p.Severity = "resolved"
	p.Lines = slices.DeleteFunc(p.Lines, func(l Line) bool {
		label, _ := m.action()
		return l.Label == label || l.Label == "No plan"
	})
	p.Command = ""

	if total := m.Incident.total(); total != "" {
		p.Lines = append(p.Lines, Line{Label: m.Incident.outcome(), Text: singleLine(total)})
	}

	return p
}

func (m Message) wholePage() *Page {
	in := m.Incident

	p := &Page{Severity: in.Severity, Place: m.place(), Title: m.title(), Now: in.View.Now, Before: in.View.Before}
	if !in.View.Onset.IsZero() {
		p.Since = "since " + in.View.Onset.UTC().Format(time.TimeOnly) + " UTC"
	}

	p.add(LateLabel, m.Delay.Describe())
	p.add("Reopened", in.ReopenReason)
	p.add("Origin", in.View.Origin)
	p.Lines = append(p.Lines, m.causeLines()...)
	p.add("Affected", in.View.Cohort)
	p.add(m.action())

	if label, _ := m.action(); label == nextStep {
		p.add("No plan", in.Refusal)
		p.Command = in.View.Command
	}

	texts, _ := p.texts()
	for _, text := range texts {
		*text = singleLine(*text)
	}

	return p
}

// add appends a statement unless text is empty.
func (p *Page) add(label, text string) {
	if text != "" {
		p.Lines = append(p.Lines, Line{Label: label, Text: text})
	}
}

// remove deletes the first line with a label, and the lines that support it.
func (p *Page) remove(label string) {
	start := slices.IndexFunc(p.Lines, func(l Line) bool { return l.Label == label })
	if start < 0 {
		return
	}

	end := start + 1
	for end < len(p.Lines) && p.Lines[end].Kind != Statement {
		end++
	}

	p.Lines = slices.Delete(p.Lines, start, end)
}

// causeLines returns each candidate and each other fault, followed by its error or else its fact.
func (m Message) causeLines() (lines []Line) {
	view := m.Incident.View
	if len(view.Candidates) == 0 && view.Certainty != "" {
		lines = append(lines, Line{Label: view.Certainty})
	}

	for _, c := range slices.Concat(view.Candidates, view.OtherFaults) {
		lines = append(lines, Line{Label: c.Label, Text: c.Title})

		switch {
		case c.Error != "" && c.Frame != "":
			lines = append(lines, Line{Label: "Error", Text: c.Error, Kind: Error}, Line{Label: "Code", Text: c.Frame, Kind: Code})
		case c.Error != "":
			lines = append(lines, Line{Label: "Error", Text: c.Error, Kind: Error})
		case c.Fact != "":
			lines = append(lines, Line{Label: "Fact", Text: c.Fact, Kind: Fact})
		}
	}

	return lines
}

// action returns the fix that is waiting or running, or else the next step.
func (m Message) action() (label, text string) {
	in := m.Incident

	switch {
	case in.Fix.IsPending():
		return "Fix awaits your approval", in.Fix.Title
	case in.Fix.ID != "" && !in.Fix.IsSuccessful():
		return "Fix in progress", in.Fix.Title
	case in.UndoneRevert != "":
		return "Revert undone", in.UndoneRevert
	case in.View.StepDetail != "":
		return nextStep, in.View.Step + ". " + in.View.StepDetail
	default:
		return nextStep, in.View.Step
	}
}

// texts returns the strings of p that may be cut, and the errors and facts among them.
func (p *Page) texts() (all, quotes []*string) {
	all = []*string{&p.Place, &p.Title, &p.Now, &p.Before}

	for i := range p.Lines {
		line := &p.Lines[i]
		if line.Label == LateLabel {
			continue
		}

		all = append(all, &line.Text)
		if line.Kind != Statement {
			quotes = append(quotes, &line.Text)
		}
	}

	return all, quotes
}

func (p *Page) excessWords() int { return countWords(p.String()) + linkWords - MaxPageWords }

// cutLongest removes up to count words, each from the end of the text that is then the longest. It keeps minWords of
// each text.
func cutLongest(texts []*string, count, minWords int) {
	kept := make([]int, len(texts))
	for i, text := range texts {
		kept[i] = countWords(*text)
	}

	for ; count > 0 && len(kept) > 0 && slices.Max(kept) > minWords; count-- {
		kept[slices.Index(kept, slices.Max(kept))]--
	}

	for i, text := range texts {
		if words := strings.Fields(*text); kept[i] < len(words) {
			*text = strings.Join(words[:kept[i]], " ") + cutMark
		}
	}
}

func countWords(text string) int { return len(strings.Fields(text)) }

// Headline returns the severity, the place and the impact.
func (p *Page) Headline() string {
	return join(strings.ToUpper(p.Severity), p.Place, p.Title)
}

// Figures returns the figures of the impact with its onset, or "".
func (p *Page) Figures() string {
	return join(strings.TrimSpace(p.Now+" "+p.Since), labeled("before", p.Before))
}

// String returns p as lines of plain text.
func (p *Page) String() string {
	lines := []string{p.Headline(), p.Figures()}
	for _, line := range p.Lines {
		lines = append(lines, line.String())
	}

	return strings.Join(nonEmpty(lines...), "\n")
}

// String returns the label and the text.
func (l Line) String() string { return phrase.Join(": ", l.Label, l.Text) }
