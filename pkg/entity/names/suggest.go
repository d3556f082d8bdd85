package names

import (
	"cmp"
	"slices"
	"strings"
)

// Suggestion is an entity that a text may mean.
type Suggestion struct {
	ID, Label string
	// Alias is set if an alias matches the text, and the label does not.
	Alias string

	match match
}

// match is the way in which a text matches an entry. The closest is first.
type match int

const (
	equal match = iota
	prefix
	part
	partOfAlias
	misspelled
	none
)

// Suggest returns the entities whose label or alias contains or resembles a text, closest first and then by
// label. An empty text matches all.
func (d *Directory) Suggest(text string) (all []Suggestion) {
	wanted := fold(text)
	aliasOf := map[string]string{}

	for _, a := range slices.Backward(d.aliases) {
		if strings.Contains(a.folded.label, wanted) {
			aliasOf[a.target] = a.label
		}
	}

	for _, e := range d.entities {
		s := Suggestion{ID: e.id, Label: e.label, match: e.match(wanted)}

		if alias := aliasOf[e.id]; alias != "" && s.match > partOfAlias {
			s.Alias = alias
			s.match = partOfAlias
		}

		if s.match != none {
			all = append(all, s)
		}
	}

	slices.SortStableFunc(all, func(a, b Suggestion) int {
		return cmp.Or(cmp.Compare(a.match, b.match), cmp.Compare(a.Label, b.Label))
	})

	return all
}

// match compares e with a folded text.
func (e *entry) match(text string) match {
	switch {
	case text == e.folded.name, text == e.folded.label, text == e.folded.id:
		return equal
	case strings.HasPrefix(e.folded.label, text):
		return prefix
	case strings.Contains(e.folded.label, text):
		return part
	case e.isMisspelledAs(text):
		return misspelled
	}

	return none
}
