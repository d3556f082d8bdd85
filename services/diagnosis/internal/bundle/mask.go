package bundle

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/security/redact/response"
)

// Mask masks the credentials in a bundle. It keeps the names of entities and operations, which link its parts.
func (b *Bundle) Mask() {
	m := masker{}
	b.Scene = m.snapshot(b.Scene)

	for n, record := range b.Records {
		b.Records[n] = response.Mask(record)
	}

	if b.Arguments != nil {
		m.arguments(b.Arguments)
	}
}

// arguments omits the texts of facts, which diff.Facts has masked.
func (m masker) arguments(a *explain.Arguments) {
	a.Story.Impact = m.text(a.Story.Impact)
	a.Story.Title = m.text(a.Story.Title)

	for _, f := range a.Comparison.Facts {
		if f.Series != nil {
			*f.Series = m.series(*f.Series)
		}
	}
}

func (m masker) snapshot(original *evidence.Snapshot) *evidence.Snapshot {
	s := *original
	s.Series = maskEach(s.Series, m.series)
	s.Traces = maskEach(s.Traces, m.trace)
	s.Templates = maskEach(s.Templates, m.template)
	s.Changes = maskEach(s.Changes, m.change)
	s.Edits = maskEach(s.Edits, maskEdit)
	s.Problems = maskEach(s.Problems, m.problem)
	s.Earlier = maskEach(s.Earlier, m.earlier)
	s.Warnings = maskEach(s.Warnings, m.text)

	return &s
}

// masker holds the masked form of each text, because the spans of a snapshot repeat a few of them.
type masker map[string]string

func (m masker) text(s string) string {
	if _, ok := m[s]; !ok {
		m[s] = redact.Message(s)
	}
	return m[s]
}

func maskEach[T any](items []T, mask func(T) T) []T {
	items = slices.Clone(items)
	for i := range items {
		items[i] = mask(items[i])
	}
	return items
}

// series does not judge a label by its name. Labels such as "key" distinguish series.
func (m masker) series(s evidence.Series) evidence.Series {
	if s.Attributes == nil {
		return s
	}

	masked := make(map[string]string, len(s.Attributes))
	for _, name := range slices.Sorted(maps.Keys(s.Attributes)) {
		masked[redact.Personal(name)] = m.text(s.Attributes[name])
	}

	s.Attributes = masked

	return s
}

func (m masker) trace(t evidence.Trace) evidence.Trace {
	t.Spans = maskEach(t.Spans, m.span)
	return t
}

func (m masker) span(s evidence.Span) evidence.Span {
	s.Error = m.text(s.Error)
	s.URL = m.text(s.URL)
	s.Query = m.text(s.Query)
	s.Attributes = maskEach(s.Attributes, m.attribute)
	return s
}

// attribute does not judge a value by its key, because a snapshot omits the attributes that name a credential.
func (m masker) attribute(a evidence.Attribute) evidence.Attribute {
	a.Key = redact.Personal(a.Key)
	a.Value = m.text(a.Value)
	return a
}

func (m masker) template(t evidence.Template) evidence.Template {
	t.Text = m.text(t.Text)
	t.Example = m.text(t.Example)
	return t
}

func (m masker) change(c evidence.Change) evidence.Change {
	c.Description = m.text(c.Description)
	c.URL = m.text(c.URL)
	return c
}

func maskEdit(e evidence.Edit) evidence.Edit {
	e.Fields = slices.Clone(e.Fields)
	redact.Edit(&e.Edit)

	return e
}

func (m masker) problem(p evidence.Problem) evidence.Problem {
	p.Message = m.text(p.Message)
	return p
}

func (m masker) earlier(e evidence.Earlier) evidence.Earlier {
	e.Series = maskEach(e.Series, m.series)
	return e
}
