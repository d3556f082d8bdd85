// Package names resolves the text that a user enters to services and dependencies. Every name that
// Triflow displays resolves: a name, an ID, an alias, or a label such as "cart (shop, prod)".
package names

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/agnivade/levenshtein"

	"github.com/triflow/triflow/pkg/entity"
)

const (
	// A misspelling has one edit per lettersPerEdit letters, and at most maxEdits.
	lettersPerEdit = 3
	maxEdits       = 2
	// maxQuoted limits the names in an error.
	maxQuoted = 3
)

// Directory holds the known entities. It is immutable, and safe for concurrent use.
type Directory struct {
	// entities and aliases are sorted by ID.
	entities, aliases []entry
	// kubernetes has the IDs of the entities in each Kubernetes namespace.
	kubernetes map[string][]string
}

// entry is an ID or an alias.
type entry struct {
	entity.Service
	id, label string
	// target is the ID of the entity. It differs from id for an alias.
	target string
	// folded has the results of fold for the name, the label and the ID.
	folded struct{ name, label, id string }
}

// New returns a directory of some IDs, which may be repeated. aliases maps each alias to the name or ID of its entity.
func New(ids []string, aliases map[string]string) *Directory {
	d := new(Directory)

	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		d.entities = append(d.entities, newEntry(id, id))
	}

	for _, alias := range slices.Sorted(maps.Keys(aliases)) {
		d.aliases = append(d.aliases, newEntry(alias, aliases[alias]))
	}

	return d
}

func newEntry(id, target string) entry {
	e := entry{Service: entity.ParseService(id), id: id, target: target}
	e.label = e.Label()

	e.folded.name = fold(e.Name)
	e.folded.label = fold(e.label)
	e.folded.id = fold(id)

	return e
}

// fold removes the differences in letter case and white space.
func fold(text string) string {
	return strings.Join(strings.Fields(strings.ToLower(text)), "")
}

// Has reports whether a filter for entity.MatchService selects a known entity.
func (d *Directory) Has(filter string) bool {
	return slices.ContainsFunc(d.entities, func(e entry) bool { return entity.MatchService(filter, e.id) })
}

// IsAlias reports whether a filter for entity.MatchService selects an alias.
func (d *Directory) IsAlias(filter string) bool {
	return slices.ContainsFunc(d.aliases, func(a entry) bool { return entity.MatchService(filter, a.id) })
}

// Resolve returns the filter for entity.MatchService that a text means, or "" if the text is unknown or
// ambiguous. A filter that selects an entity is returned unchanged.
func (d *Directory) Resolve(text string) string {
	if text == "" || d.Has(text) {
		return text
	}

	if filters := d.meanings(text); len(filters) == 1 {
		return filters[0]
	}

	return ""
}

// meanings returns the sorted filters that a text can mean. An exact label precedes other letter cases, and
// those precede aliases.
func (d *Directory) meanings(text string) []string {
	var exact, folded, aliased []string

	wanted := fold(text)

	for _, e := range d.entities {
		switch {
		case wanted == e.folded.name:
			folded = append(folded, entity.Service{Name: e.Name}.ID())
		case text == e.label:
			exact = append(exact, e.id)
		case wanted == e.folded.label, wanted == e.folded.id:
			folded = append(folded, e.id)
		}
	}

	for _, a := range d.aliases {
		if wanted == a.folded.name || wanted == a.folded.label || wanted == a.folded.id {
			aliased = append(aliased, a.target)
		}
	}

	for _, filters := range [][]string{exact, folded, aliased} {
		if len(filters) > 0 {
			slices.Sort(filters)
			return slices.Compact(filters)
		}
	}

	return nil
}

// Canonical returns the ID of the entity of which all that a filter selects are aliases, or else the filter.
// An exporter, for example, sends telemetry under its own name, but incidents name its database.
func (d *Directory) Canonical(filter string) string {
	var targets []string

	for _, e := range d.entities {
		if !entity.MatchService(filter, e.id) {
			continue
		}

		at, isAlias := slices.BinarySearchFunc(d.aliases, e.id, func(a entry, id string) int { return cmp.Compare(a.id, id) })
		if !isAlias {
			return filter
		}

		targets = append(targets, d.aliases[at].target)
	}

	if targets = slices.Compact(targets); len(targets) != 1 {
		return filter
	}

	return targets[0]
}

// CheckSpelling returns an error that names the likely entities if a text is ambiguous, or is unknown and looks
// like a misspelling. Another unknown text may name an entity that has not sent telemetry yet.
func (d *Directory) CheckSpelling(text string) error {
	if text == "" || d.Has(text) {
		return nil
	}

	switch filters := d.meanings(text); {
	case len(filters) == 1:
		return nil
	case len(filters) > 1:
		return fmt.Errorf("%.100q is ambiguous; use %s", text, quote(filters))
	}

	var likely []string

	typed := newEntry(text, "")

	for _, e := range d.entities {
		if e.isMisspelledAs(typed.folded.name) {
			likely = append(likely, e.Name)
		}
	}

	// A known name with the wrong qualifiers is a mistake too.
	name, _, _ := strings.Cut(typed.Name, " (")
	for _, e := range d.entities {
		if fold(name) == e.folded.name {
			likely = append(likely, e.label)
		}
	}

	if len(likely) == 0 {
		return nil
	}

	return fmt.Errorf("%.100q is unknown; did you mean %s?", text, quote(slices.Compact(likely)))
}

// isMisspelledAs reports whether a folded text is a few edits from the name or the label of e. Names that differ
// only in their digits, such as "db1" and "db2", are different on purpose.
func (e *entry) isMisspelledAs(text string) bool {
	allowed := min(len(text)/lettersPerEdit, maxEdits)

	for _, known := range []string{e.folded.name, e.folded.label} {
		hasSimilarLength := max(len(known)-len(text), len(text)-len(known)) <= allowed

		if !hasSimilarLength || withoutDigits(known) == withoutDigits(text) {
			continue
		}
		if levenshtein.ComputeDistance(known, text) <= allowed || allowed > 0 && isSwapped(known, text) {
			return true
		}
	}

	return false
}

// isSwapped reports whether two texts differ only in the order of two adjacent bytes. That is one mistake, although the
// Levenshtein distance is 2.
func isSwapped(a, b string) bool {
	for i := 0; i+1 < min(len(a), len(b)); i++ {
		if a[i] != b[i] {
			return a[i] == b[i+1] && a[i+1] == b[i] && a[i+2:] == b[i+2:]
		}
	}

	return false
}

func withoutDigits(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsDigit), "")
}

func quote(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxQuoted)] {
		quoted = append(quoted, fmt.Sprintf("%q", name))
	}

	return strings.Join(quoted, " or ")
}
