package drain

import (
	"bytes"
	"math"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/truncate"
)

const (
	// minSimilarity is the fraction of a template's constants that a line must match to join it.
	minSimilarity = 0.6
	// minRetained is the fraction of its original constants that a template must retain.
	minRetained = 0.4
	// maxKeys limits the key tokens per line length (Drain's maxChild).
	maxKeys = 100
	// maxVariants is how many similar templates stay separate before they are merged: "VM started"
	// and "VM stopped" are distinct events, but a word with a fifth variant is a value.
	maxVariants = 4
	// maxAliases limits the IDs of merged templates that a template remembers.
	maxAliases = 256
	// maxExample limits the example line, in bytes.
	maxExample = 1 << 10
)

// Limits bounds a Miner.
type Limits struct {
	// Templates is the maximum number of templates, excluding Other. It must be positive.
	Templates int
	// Tokens is the maximum number of tokens used per line. It must be positive.
	Tokens int
}

// Miner holds the templates of one service. It is not safe for concurrent use.
type Miner struct {
	service   string
	limits    Limits
	templates map[ID]*Template
	leaves    map[Leaf][]*Template
	keys      map[int]int // number of keyed leaves per token count
	other     *Template
	lines     float64 // lines added; the logical clock for rank
	scan      Scanner
	changed   []*Template
	removed   []ID
	near      []*Template // scratch buffer for find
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
		service:   service,
		limits:    limits,
		templates: map[ID]*Template{},
		leaves:    map[Leaf][]*Template{},
		keys:      map[int]int{},
		other:     &Template{ID: makeID(service, "\x00"+Other), Tokens: []string{Other}},
	}
}

// Restore loads a template returned by Changed. Call it before the first Add.
func (m *Miner) Restore(t Template) {
	t.changed = false
	if t.ID == m.other.ID {
		*m.other = t
		return
	}
	t.rank = math.Log2(float64(t.Count))
	m.insert(&t)
}

// Add counts a line and returns its template, which the Miner continues to own.
func (m *Miner) Add(line Line) *Template {
	m.lines++
	t := m.find(m.scan.Scan(line.Text, m.limits.Tokens), line)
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
// removed.
func (m *Miner) Changed() (changed []Template, removed []ID) {
	for _, t := range m.changed {
		if !t.changed {
			continue
		}
		t.changed = false
		c := *t
		c.Tokens = append([]string(nil), t.Tokens...)
		changed = append(changed, c)
	}
	removed = m.removed
	m.changed, m.removed = m.changed[:0], nil
	return changed, removed
}

// find returns a matching template from the line's leaf or the shared leaf for its length.
// Otherwise it creates one or, if there are too many near matches, generalizes the nearest.
func (m *Miner) find(tokens Tokens, line Line) *Template {
	if tokens.Len() == 0 {
		return m.other
	}
	leaf := Leaf{Length: tokens.Len(), Token: string(tokens.key())}
	common := Leaf{Length: leaf.Length}
	m.near = m.near[:0]
	t, full := m.search(m.leaves[leaf], tokens)
	if !full && leaf != common {
		if u, same := m.search(m.leaves[common], tokens); same || t == nil {
			t, full = u, same
		}
	}
	switch {
	case full:
		return t
	case len(m.near) < maxVariants:
		return m.create(tokens, leaf, line)
	}
	t.generalize(tokens)
	for _, u := range m.near {
		if u != t && u.Leaf == t.Leaf && t.covers(u) {
			m.merge(t, u)
		}
	}
	return t
}

// search returns the most specific full match, the nearest partial match, or nil. It appends
// partial matches to m.near.
func (m *Miner) search(templates []*Template, line Tokens) (found *Template, full bool) {
	best := -1
	for _, t := range templates {
		equal, constants := t.match(line)
		same := equal == constants
		switch {
		case same && constants == 0 && t.Text() != string(line.form), same != full && !same:
			continue
		case !same:
			if equal < t.Floor || float64(equal) < minSimilarity*float64(constants) {
				continue
			}
			m.near = append(m.near, t)
		case !full:
			full, best = true, -1
		}
		if equal > best || equal == best && winsTie(t, found) {
			found, best = t, equal
		}
	}
	return found, full
}

// winsTie reports whether a is preferred to b, regardless of their order in a leaf.
func winsTie(a, b *Template) bool {
	if a.Count != b.Count {
		return a.Count > b.Count
	}
	return bytes.Compare(a.ID[:], b.ID[:]) < 0
}

// merge merges u into t, which must cover it.
func (m *Miner) merge(t, u *Template) {
	m.remove(u)
	t.Count += u.Count
	t.observe(u.First, u.Last, u.Severity)
	t.Aliases = append(append(t.Aliases, u.Aliases...), u.ID)
	if over := len(t.Aliases) - maxAliases; over > 0 {
		t.Aliases = append([]ID(nil), t.Aliases[over:]...)
	}
	m.removed = append(m.removed, u.ID)
}

// create adds a template for the line. On a hash collision, the ID is shared.
func (m *Miner) create(tokens Tokens, leaf Leaf, line Line) *Template {
	form := tokens.Text()
	id := makeID(m.service, form)
	if t := m.templates[id]; t != nil {
		return t
	}
	if m.leaves[leaf] == nil && m.keys[leaf.Length] >= maxKeys {
		leaf.Token = ""
	}
	if len(m.templates) >= m.limits.Templates {
		m.evict()
	}
	t := &Template{
		ID:      id,
		Leaf:    Leaf{Length: leaf.Length, Token: strings.Clone(leaf.Token)},
		Tokens:  tokens.strings(),
		Floor:   max(1, int(math.Ceil(minRetained*float64(tokens.constants())))),
		Example: clonePrefix(line.Text, maxExample),
		rank:    math.Inf(-1),
	}
	m.insert(t)
	return t
}

func (m *Miner) insert(t *Template) {
	if m.leaves[t.Leaf] == nil && t.Leaf.Token != "" {
		m.keys[t.Leaf.Length]++
	}
	m.templates[t.ID] = t
	m.leaves[t.Leaf] = append(m.leaves[t.Leaf], t)
}

// evict moves the count of the least used template to Other.
func (m *Miner) evict() {
	var victim *Template
	for _, t := range m.templates {
		if victim == nil || t.rank < victim.rank || t.rank == victim.rank && bytes.Compare(t.ID[:], victim.ID[:]) < 0 {
			victim = t
		}
	}
	m.remove(victim)
	m.other.Count += victim.Count
	m.other.observe(victim.First, victim.Last, victim.Severity)
	m.markChanged(m.other)
	m.removed = append(m.removed, victim.ID)
}

func (m *Miner) remove(t *Template) {
	t.changed = false
	delete(m.templates, t.ID)
	rest := m.leaves[t.Leaf]
	for i, u := range rest {
		if u == t {
			rest[i] = rest[len(rest)-1]
			rest = rest[:len(rest)-1]
			break
		}
	}
	if len(rest) > 0 {
		m.leaves[t.Leaf] = rest
		return
	}
	delete(m.leaves, t.Leaf)
	if t.Leaf.Token == "" {
		return
	}
	if m.keys[t.Leaf.Length]--; m.keys[t.Leaf.Length] == 0 {
		delete(m.keys, t.Leaf.Length)
	}
}

// touch updates the eviction rank of t: the log2 of an exponentially decaying use count, normalized
// to line 0 so that ranks stay comparable. A rare template thus outlives a flood of unique lines.
func (m *Miner) touch(t *Template) {
	now := m.lines / (100 * float64(m.limits.Templates))
	t.rank = now + math.Log2(1+math.Exp2(t.rank-now))
}

func (m *Miner) markChanged(t *Template) {
	if !t.changed {
		t.changed = true
		m.changed = append(m.changed, t)
	}
}

// observe updates the time range and maximum severity.
func (t *Template) observe(first, last time.Time, severity int32) {
	if t.First.IsZero() || first.Before(t.First) {
		t.First = first
	}
	if last.After(t.Last) {
		t.Last = last
	}
	t.Severity = max(t.Severity, severity)
}

// clonePrefix returns a copy of s truncated to n bytes at a rune boundary.
func clonePrefix(s string, n int) string { return strings.Clone(truncate.Prefix(s, n)) }
