package semantics

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// vocabulary holds the words from which the meaning of an unlisted metric is guessed. Its strings
// have the syntax of words.has. table/words.yaml describes the fields.
type vocabulary struct {
	Classes, Refinements []wordRule
	Qualifiers, Regions  string
	Failures, Mistakes   string
	Subject              map[Role][]string
	Harmful              map[Class]Direction
	Seconds              map[string]float64
	Units                map[string]string
}

// wordRule gives properties to the metrics that have one of Words and none of Unless.
type wordRule struct {
	Words, Unless string
	// Last restricts Words to the last word. Of restricts the rule to metrics of some classes.
	Last       bool
	Of         []Class
	Properties `yaml:",inline"`
}

func (r *wordRule) matches(w words) bool {
	if w.has(r.Unless) {
		return false
	}
	if r.Last {
		w = w.last()
	}
	return r.Words == "" || w.has(r.Words)
}

func (v *vocabulary) classOf(w words) Class {
	if i := slices.IndexFunc(v.Classes, func(r wordRule) bool { return r.matches(w) }); i >= 0 {
		return v.Classes[i].Class
	}
	return Unknown
}

func (v *vocabulary) guess(s Series, labels map[string]string) *Meaning {
	m := &Meaning{Metric: s.Name, Subject: (&rule{Subject: v.Subject}).subject(labels)}
	// "memory-store_latency" is a latency.
	if rest, ok := strings.CutPrefix(s.Name, s.Service); ok && strings.IndexAny(rest, "._-/:") == 0 && v.classOf(split(rest)) != Unknown {
		m.Metric = rest
	}

	name := split(m.Metric)
	all := slices.Clone(name)
	hasRegion := false
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if split(key).has(v.Qualifiers) {
			all = append(all, split(labels[key])...)
		}

		hasRegion = hasRegion || split(key).has(v.Regions)
		failed, known := v.outcome(split(key), labels[key])
		m.Failed = m.Failed || failed
		m.HasOutcome = m.HasOutcome || known
	}

	m.Class = v.classOf(name)
	if m.Class == Unknown {
		m.Class = v.classOf(all)
	}
	if SecondsPer(s.Unit) > 0 && (m.Class == Traffic || m.Class == Unknown && s.Distribution) {
		m.Class = Latency
	}
	if m.Class == Latency && all.last().has("count") {
		m.Class = Traffic
	}
	m.refine(v.Refinements, name, slices.Concat(split(s.Unit), all))
	if m.Class == Latency {
		m.Quantile = all.quantile()
	}

	m.Sum = m.Class == Memory && hasRegion
	return m
}

// IsQualifier reports whether the value of an attribute with some key can give a class or an outcome to a metric
// whose name has none.
func (t *Table) IsQualifier(key string) bool {
	name := split(Normalize(key))
	_, isStatus := t.words.outcome(name, "error")

	return isStatus || name.has(t.words.Qualifiers)
}

// refine sets each property that m lacks from the first matching rule that has it.
func (m *Meaning) refine(rules []wordRule, name, all words) {
	for _, r := range rules {
		w := all
		if r.Last || r.Scope != "" { // label values such as mode="system" name no scope
			w = name
		}
		if len(r.Of) > 0 && !slices.Contains(r.Of, m.Class) || !r.matches(w) {
			continue
		}

		m.Harmful = cmp.Or(m.Harmful, r.Harmful)
		m.Unit = cmp.Or(m.Unit, r.Unit)
		m.MinChange = cmp.Or(m.MinChange, r.MinChange)
		m.Capacity = cmp.Or(m.Capacity, r.Capacity)
		m.Scope = cmp.Or(m.Scope, r.Scope)
		m.Counter = m.Counter || r.Counter
		m.PerSecond = m.PerSecond || r.PerSecond
		m.Client = m.Client || r.Client
		m.Indirect = m.Indirect || r.Indirect
	}
}

// outcome reports whether a label describes failed requests, and whether it is a status at all. Like
// the semantic conventions for servers, it does not count the mistakes of clients.
func (v *vocabulary) outcome(key words, value string) (failed, known bool) {
	code, err := strconv.Atoi(value)
	switch {
	case key.has("error"):
		return value != "" && value[0] != '4' && !split(value).has("false none 0"), true
	case key.has("success"):
		return value == "false", true
	case !key.last().has("status code outcome result") && !key.has("status+class code+class"):
		return false, false
	case err != nil:
		return (split(value).has(v.Failures) || key.has("rpc grpc") && split(value).has("unknown")) && !split(value).has(v.Mistakes), true
	case key.has("grpc rpc"):
		return spanclass.GRPCOutcome(code, spanclass.OK) == spanclass.Error, true
	}
	return code >= 500 && code < 600, true
}
