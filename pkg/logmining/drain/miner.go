package drain

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/internal/truncate"
)

const (
	// maxAliases limits the templates merged into one. Further templates stay separate.
	maxAliases = 1024
	// maxExample limits the example line, in bytes.
	maxExample = 1 << 10
	// halfLifeLines is the half-life of a template's usage, in lines per unit of Limits.Templates.
	halfLifeLines = 100
)

// Limits bounds a Miner.
type Limits struct {
	// Templates is the maximum number of templates, excluding Other. It must be positive.
	Templates int
	// Tokens is the maximum number of constant words used per line. It must be positive.
	Tokens int
}

// Miner holds the templates of one service. It is not safe for concurrent use.
type Miner struct {
	service   string
	limits    Limits
	templates []*Template
	byID      map[ID]*Template // includes aliases
	tree      tree
	cache     formCache
	other     *Template
	weight    float64 // usage that the next line adds
	growth    float64 // ratio of successive weights
	changed   []*Template
	removed   []ID

	scanner scanner
	words   []word // scratch buffer for parse
}

// Line is an input to Add.
type Line struct {
	Text     string
	Time     time.Time
	Severity int32
}

// New returns an empty Miner for a service.
func New(service string, limits Limits) *Miner {
	return &Miner{
		service: service,
		limits:  limits,
		byID:    map[ID]*Template{},
		tree:    tree{},
		cache:   formCache{},
		other:   &Template{ID: OtherID(service), Pattern: pattern{Form: Other}},
		weight:  1,
		growth:  math.Exp2(1 / float64(halfLifeLines*limits.Templates)),
	}
}

// OtherID returns the ID of the overflow template of a service.
func OtherID(service string) ID { return makeID(service, "\t"+Other) }

// Restore loads a template returned by Changed. Call it before the first Add.
func (m *Miner) Restore(t Template) {
	t.changed = false
	if t.ID == m.other.ID {
		*m.other = t
		return
	}

	t.usage = float64(t.Count)
	t.Pattern.Words = slices.Clone(t.Pattern.Words)
	t.Pattern.index()
	m.insert(&t)
}

// Add counts a line and returns its template, which the Miner continues to own.
func (m *Miner) Add(line Line) *Template {
	form := m.scanner.scan(Clean(line.Text))
	hash := xxhash.Sum64(form)
	t := m.cache[hash].template
	if t == nil {
		t = m.find(string(form), hash, line.Text)
	}
	t.Count++
	t.observe(line.Time, line.Time, line.Severity)
	m.touch(t)
	m.markChanged(t)
	return t
}

// Len returns the number of templates, excluding Other.
func (m *Miner) Len() int { return len(m.templates) }

// All yields the templates in unspecified order, including Other if its count is nonzero.
func (m *Miner) All(yield func(*Template) bool) {
	if m.other.Count > 0 && !yield(m.other) {
		return
	}

	for _, t := range m.templates {
		if !yield(t) {
			return
		}
	}
}

// Changed returns copies of the templates modified since the last call, and the IDs of those
// removed. Call it regularly: the Miner retains removed templates until then.
func (m *Miner) Changed() (changed []Template, removed []ID) {
	for _, t := range m.changed {
		if !t.changed {
			continue
		}

		t.changed = false
		changed = append(changed, *t)
	}

	removed = m.removed
	clear(m.changed)
	m.changed, m.removed = m.changed[:0], nil
	return changed, removed
}

// find returns the template that matches a form, generalizing or creating one if necessary.
func (m *Miner) find(form string, hash uint64, text string) *Template {
	if form == "" {
		return m.other
	}

	p := parse(form, m.limits.Tokens, m.words[:0])
	m.words = p.Words
	if t, anchors := m.tree.search(p); t != nil {
		if matchForm(t.Pattern.Form, p.Form, nil) {
			m.cache.add(hash, p, t)
		} else {
			m.cache.invalidate(t)
			t.Pattern = *join(&t.Pattern, p, anchors, nil)
		}
		return t
	}

	id := makeID(m.service, p.Form)
	if t := m.byID[id]; t != nil {
		return t
	}
	if t := m.findReordered(p); t != nil {
		return t
	}
	if t := m.generalize(p); t != nil {
		return t
	}

	for len(m.templates) >= m.limits.Templates {
		m.evict()
	}

	p.Words = slices.Clone(p.Words)
	t := &Template{ID: id, Pattern: *p, Example: strings.Clone(truncate.Prefix(Clean(text), maxExample))}
	m.insert(t)
	m.cache.add(hash, p, t)
	return t
}

// generalize merges p with the templates that differ from it only in parameters. It returns nil if
// there are none. The most frequent template keeps its ID.
func (m *Miner) generalize(p *pattern) *Template {
	var merged []*Template
	for ids := 0; ; {
		t, joined := findMerge(p, m.templates)
		if t == nil || ids+len(t.Aliases) > maxAliases {
			break
		}

		m.remove(t)
		p, merged, ids = joined, append(merged, t), ids+len(t.Aliases)+1
	}

	if len(merged) == 0 {
		return nil
	}

	slices.SortFunc(merged, compareFrequency)
	t := merged[0]
	for _, u := range merged[1:] {
		m.moveCount(u, t)
		t.usage += u.usage
		t.Aliases = slices.Concat(t.Aliases, u.Aliases, []ID{u.ID})
	}

	t.Pattern = *p
	m.insert(t)
	return t
}

// compareFrequency orders templates by descending count, then by first occurrence, then by ID.
func compareFrequency(a, b *Template) int {
	if c := cmp.Compare(b.Count, a.Count); c != 0 {
		return c
	}
	if c := a.First.Compare(b.First); c != 0 {
		return c
	}
	return compareIDs(a, b)
}

// evict moves the count of the least used template to Other.
func (m *Miner) evict() {
	least := m.templates[0]
	for _, t := range m.templates {
		winsTie := t.usage == least.usage && compareIDs(t, least) < 0
		if t.usage < least.usage || winsTie {
			least = t
		}
	}

	m.remove(least)
	m.moveCount(least, m.other)
}

// moveCount adds the statistics of a removed template to another and records both changes.
func (m *Miner) moveCount(from, to *Template) {
	to.Count += from.Count
	to.observe(from.First, from.Last, from.Severity)
	m.markChanged(to)

	from.changed = false
	m.removed = append(m.removed, from.ID)
}

func (m *Miner) insert(t *Template) {
	m.templates = append(m.templates, t)
	m.tree.insert(t)
	m.cache.invalidate(t)
	m.byID[t.ID] = t
	for _, alias := range t.Aliases {
		m.byID[alias] = t
	}
}

func (m *Miner) remove(t *Template) {
	m.templates = without(m.templates, t)
	m.tree.remove(t)
	delete(m.byID, t.ID)

	for _, alias := range t.Aliases {
		delete(m.byID, alias)
	}
	clear(m.cache)
}

// touch adds a line to the usage of t. Weights grow exponentially, which is equivalent to decaying
// the usage of all templates. A burst of unique lines therefore does not evict recurring templates.
func (m *Miner) touch(t *Template) {
	const maxWeight = 1 << 60
	t.usage += m.weight
	if m.weight *= m.growth; m.weight > maxWeight {
		for _, u := range m.templates {
			u.usage /= m.weight
		}

		m.weight = 1
	}
}

func (m *Miner) markChanged(t *Template) {
	if !t.changed {
		t.changed = true
		m.changed = append(m.changed, t)
	}
}
