package semantics

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/triflow/triflow/pkg/otlp/semconv"
)

// Series describes a metric series.
type Series struct {
	Name, Unit string
	Attributes map[string]string
	// Service is the name of the sender, which some metric names begin with.
	Service string
	// Distribution is true for a histogram or summary.
	Distribution bool
}

// Normalize returns a metric or label name with underscores in place of dots, as in Prometheus.
func Normalize(name string) string { return strings.ReplaceAll(name, ".", "_") }

// Resolve returns the meaning of a series. A name in the table also covers its translation to
// Prometheus, with the suffixes of its unit and type, and a recording rule such as NAME:rate5m.
func (t *Table) Resolve(s Series) *Meaning {
	labels := make(map[string]string, len(s.Attributes))
	for key, value := range s.Attributes {
		labels[Normalize(key)] = value
	}
	var m *Meaning
	metric, operation, _ := strings.Cut(Normalize(s.Name), ":")
	isRate := strings.HasPrefix(operation, "rate") || strings.HasPrefix(operation, "irate")
	if r, name := t.lookup(metric); r != nil && (operation == "" || isRate) {
		m = r.meaning(name, labels)
		m.applySuffixes(strings.TrimPrefix(metric, name), t.words.Units)
		m.Counter = m.Counter && !isRate
		m.PerSecond = m.PerSecond || isRate
	} else {
		m = t.guesses.get(s, func() *Meaning { return t.words.guess(s, labels) })
	}
	if s.Unit != "" && s.Unit != "1" || m.Unit == "" {
		m.Unit = s.Unit
	}

	m.Counter = m.Counter || strings.HasSuffix(s.Name, "_total")
	m.Harmful = cmp.Or(m.Harmful, t.words.Harmful[m.Class])
	return m
}

// lookup returns the rule of a normalized name and the name under which it is listed, or nil.
func (t *Table) lookup(name string) (*rule, string) {
	// Some senders remove the suffix of a counter.
	if r := cmp.Or(t.rules[name], t.rules[name+"_total"]); r != nil {
		return r, name
	}

	base := name
	for _, suffix := range []string{"_bucket", "_sum", "_count", "_total"} {
		base = strings.TrimSuffix(base, suffix)
	}
	if r := t.rules[base]; r != nil && (r.Class != Latency || !strings.HasSuffix(name, "_total")) {
		return r, base
	}
	// Only the translation of an OpenTelemetry name adds a unit.
	for _, suffix := range []string{"_seconds", "_milliseconds", "_bytes", "_ratio"} {
		base, hasUnit := strings.CutSuffix(base, suffix)
		isDotted := func(listed string) bool { return listed != base && Normalize(listed) == base }
		if r := t.rules[base]; hasUnit && r != nil && slices.ContainsFunc(r.Names, isDotted) {
			return r, base
		}
	}

	for i := len(name) - 1; i > 0; i-- {
		if name[i] != '_' {
			continue
		}
		if r := t.rules[name[:i+1]+"*"]; r != nil {
			return r, name
		}
	}
	return nil, ""
}

// applySuffixes adjusts m to the suffixes that a series adds to the name in the table.
func (m *Meaning) applySuffixes(suffixes string, units map[string]string) {
	for suffix := range strings.SplitSeq(suffixes, "_") {
		switch {
		case suffix == "bucket", suffix == "count" && m.Class != Latency:
			m.Class = Ignored
		case suffix == "count":
			m.Class = Traffic
			m.Counter = true
			m.Unit = ""
		case suffix == "sum":
			m.Counter = true
		default:
			m.Unit = cmp.Or(units[suffix], m.Unit)
		}
	}
}

func (r *rule) meaning(name string, labels map[string]string) *Meaning {
	m := &Meaning{Properties: r.Properties, Metric: name, Reference: r.Source, Subject: r.subject(labels), partLabels: r.Subject[Part]}
	m.HasOutcome = len(r.Failed) > 0
	m.Failed = r.Failed.count(labels) > 0
	if q, err := strconv.ParseFloat(labels["quantile"], 64); err == nil && q >= 0 && q <= 1 {
		m.Quantile = q
	}
	if r.Ignore.count(labels) > 0 {
		m.Class = Ignored
		return m
	}

	m.States = slices.DeleteFunc(slices.Clone(r.States), func(s *State) bool { return s.Where.count(labels) < len(s.Where) })
	return m
}

func (r *rule) subject(labels map[string]string) map[Role]string {
	subject := map[Role]string{}
	for role, names := range r.Subject {
		for _, name := range names {
			value := labelValue(labels, Normalize(name))
			if pattern := r.Extract[Normalize(name)]; pattern != nil {
				if groups := pattern.FindStringSubmatch(value); len(groups) > 1 {
					value = cmp.Or(groups[1:]...)
				}
			}
			if value != "" && value != "unknown" && subject[role] == "" {
				subject[role] = value
			}
		}
	}
	return subject
}

// labelValue returns the value of a label under any of its spellings in the semantic conventions. All
// names are normalized.
func labelValue(labels map[string]string, name string) string {
	if value := labels[name]; value != "" {
		return value
	}

	for _, spelling := range labelSpellings()[name] {
		if value := labels[spelling]; value != "" {
			return value
		}
	}
	return ""
}

// labelSpellings maps the normalized name of an attribute to its normalized spellings, newest first.
// It omits those without a namespace, such as response_code, which other metrics use differently.
var labelSpellings = sync.OnceValue(func() map[string][]string {
	byName := map[string][]string{}

	for _, attribute := range semconv.All() {
		var names []string
		for _, key := range attribute.Keys() {
			if strings.Contains(key, ".") {
				names = append(names, Normalize(key))
			}
		}

		for _, name := range names {
			if byName[name] == nil {
				byName[name] = names
			}
		}
	}
	return byName
})

// count returns the number of patterns that match their label.
func (p Patterns) count(labels map[string]string) (n int) {
	for name, pattern := range p {
		if pattern.MatchString(labelValue(labels, name)) {
			n++
		}
	}
	return n
}

// StateMetrics returns those of the names that bad states depend on, most important first: the metrics
// of users' files, then those that only have states, and then those that also have a baseline.
func (t *Table) StateMetrics(names []string) []string {
	var custom, status, others []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		metric, _, _ := strings.Cut(Normalize(name), ":")
		r, _ := t.lookup(metric)
		if r == nil || !r.definesState() {
			continue
		}

		switch builtInRule, _ := builtIn().lookup(metric); {
		case r != builtInRule:
			custom = append(custom, name)
		case r.Class == Status:
			status = append(status, name)
		default:
			others = append(others, name)
		}
	}
	return slices.Concat(custom, status, others)
}

func (r *rule) definesState() bool {
	return r.Class == Status || len(r.States) > 0 || r.Heartbeat
}

// Describe returns the subject, failure values, ignored series and bad states of the named metric as
// the table defines them, each in one line of YAML.
func (t *Table) Describe(name string) []string {
	if r, _ := t.lookup(Normalize(name)); r != nil {
		return slices.Clone(r.description)
	}
	return nil
}

// Class returns the class of the named metric, regardless of labels, and whether the table lists it.
func (t *Table) Class(name string) (Class, bool) {
	if r, _ := t.lookup(Normalize(name)); r != nil {
		return r.Class, true
	}
	return Unknown, false
}
