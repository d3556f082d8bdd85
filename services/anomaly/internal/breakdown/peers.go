package breakdown

// peers provides baselines for groups that did not exist before the anomaly. For example, a route
// of a new version is compared with the same route of the previous versions.
type peers struct {
	groups     []group // those with a baseline
	attributes []string
	known      map[string]map[string]int
	baselines  map[string]map[string]summary // by attribute names, then by their values
}

// maxPeerIndexes bounds the attribute subsets whose baselines are cached.
const maxPeerIndexes = 32

func newPeers(groups []group, attributes []string) *peers {
	var withBaseline []group
	for _, g := range groups {
		if g.before.weight != 0 {
			withBaseline = append(withBaseline, g)
		}
	}
	return &peers{withBaseline, attributes, valueCounts(withBaseline), map[string]map[string]summary{}}
}

// baseline merges the groups that share the attribute values of g that are not new. While there are
// none, it ignores one more attribute.
func (p *peers) baseline(g group) summary {
	shared := make([]string, 0, len(p.attributes))
	for _, name := range p.attributes {
		if p.known[name][g.attributes[name]] != 0 {
			shared = append(shared, name)
		}
	}

	for ; ; shared = shared[1:] {
		if s, ok := p.index(shared)[key(g.values(shared))]; ok || len(shared) == 0 {
			return s
		}
	}
}

// index returns the baselines by the values of some attributes, or nil above maxPeerIndexes.
func (p *peers) index(attributes []string) map[string]summary {
	index, ok := p.baselines[key(attributes)]
	exceedsLimit := len(attributes) > 0 && len(p.baselines) >= maxPeerIndexes
	if ok || exceedsLimit {
		return index
	}

	index = map[string]summary{}
	for _, g := range p.groups {
		k := key(g.values(attributes))
		g.before.merge(index[k])
		index[k] = g.before
	}

	p.baselines[key(attributes)] = index
	return index
}
