package semantics

import (
	"cmp"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/internal/strictyaml"
)

// maxPeriod is the history of a series that is exported once a minute.
const maxPeriod = 6 * time.Hour

//go:embed table/*.yaml
var builtInFiles embed.FS

var builtIn = sync.OnceValue(func() *Table {
	t := &Table{rules: map[string]*rule{}}
	// The files are embedded and tested, so an error is a programming error.
	paths, _ := fs.Glob(builtInFiles, "table/*.yaml")
	for _, path := range paths {
		text, _ := builtInFiles.ReadFile(path)
		var document struct {
			Source  string
			Metrics []yaml.Node
			Words   *vocabulary
		}
		if err := yaml.Unmarshal(text, &document); err != nil {
			panic(fmt.Errorf("%s: %w", path, err))
		}
		if _, err := t.add(document.Source, document.Metrics); err != nil {
			panic(fmt.Errorf("%s: %w", path, err))
		}

		t.words = cmp.Or(document.Words, t.words)
	}
	return t
})

// Table maps metrics to their meaning. Its results never change, and it is safe for concurrent use.
type Table struct {
	rules map[string]*rule // by normalized name, or by prefix followed by "*"
	words *vocabulary
	// guesses holds the results of words.guess.
	guesses guessCache
}

// rule is an entry of a table.
type rule struct {
	Names      []string `yaml:"names"`
	Source     string   `yaml:"source"`
	Properties `yaml:",inline"`
	// Subject lists the labels of each role. The first that has a value applies.
	Subject map[Role][]string `yaml:"subject"`
	// Extract reduces the value of a subject label to the first group that its pattern captures.
	Extract Patterns `yaml:"extract"`
	// Failed and Ignore select the series that match any of their patterns.
	Failed Patterns `yaml:"failed"`
	Ignore Patterns `yaml:"ignore"`
	States []*State `yaml:"states"`

	description []string
}

// Patterns maps label names to regular expressions, which match whole values as in PromQL. Label
// names have underscores in place of dots, and an absent label has the empty value.
type Patterns map[string]*regexp.Regexp

// UnmarshalYAML implements yaml.Unmarshaler.
func (p *Patterns) UnmarshalYAML(node *yaml.Node) error {
	var texts map[string]string
	if err := node.Decode(&texts); err != nil {
		return err
	}

	*p = Patterns{}
	for label, text := range texts {
		pattern, err := regexp.Compile("^(?s:" + text + ")$")
		if err != nil {
			return fmt.Errorf("%s: %w", label, err)
		}

		(*p)[Normalize(label)] = pattern
	}
	return nil
}

// Names is a list of metric names. In YAML, a single name needs no brackets.
type Names []string

// UnmarshalYAML implements yaml.Unmarshaler.
func (n *Names) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		*n = Names{node.Value}
		return nil
	}
	return node.Decode((*[]string)(n))
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (s *State) UnmarshalYAML(node *yaml.Node) error {
	if err := strictyaml.Decode(node, s); err != nil {
		return err
	}
	if s.Above == nil && s.Below == nil {
		return strictyaml.Errorf(node, "above", "above or below must be set")
	}
	if s.Above != nil && s.Below != nil && *s.Above >= *s.Below {
		return strictyaml.Errorf(node, "above", "must be less than below, got %v and %v", *s.Above, *s.Below)
	}
	if min(s.For, s.IncreaseOver, s.ZeroWithin, s.FullWithin) < 0 || max(s.For, s.IncreaseOver) > maxPeriod {
		return strictyaml.Errorf(node, "for", "durations must not be negative, and for and increase_over at most %v", maxPeriod)
	}
	return nil
}

// Default returns the built-in table.
func Default() *Table { return builtIn() }

// Extend returns t with further entries, which replace earlier ones for the same names. source is the
// name of their file. checkSymptom validates each symptom that a state names. Errors have the line.
func (t *Table) Extend(source string, entries []yaml.Node, checkSymptom func(name string) error) (*Table, error) {
	extended := &Table{rules: maps.Clone(t.rules), words: t.words}
	rules, err := extended.add(source, entries)
	for i, r := range rules {
		for _, s := range r.States {
			if err := cmp.Or(checkSymptom(s.Symptom), checkSymptom(cmp.Or(s.During, s.Symptom))); err != nil {
				return nil, strictyaml.Errorf(&entries[i], "states", "%w", err)
			}

			for _, name := range s.Operands() {
				if other := extended.rules[Normalize(name)]; other == nil || other.Class == Ignored {
					return nil, strictyaml.Errorf(&entries[i], "states", "metric %q must be listed and not ignored", name)
				}
			}
		}
	}
	return extended, err
}

func (t *Table) add(source string, entries []yaml.Node) (rules []*rule, err error) {
	for i := range entries {
		r := &rule{Source: source}
		if err := strictyaml.Decode(&entries[i], r); err != nil {
			return nil, err
		}
		if err := r.validate(&entries[i]); err != nil {
			return nil, err
		}

		for pair := range slices.Chunk(entries[i].Content, 2) {
			if slices.Contains([]string{"subject", "failed", "ignore", "states"}, pair[0].Value) {
				r.description = append(r.description, pair[0].Value+": "+oneLine(pair[1]))
			}
		}

		for _, name := range r.Names {
			t.rules[Normalize(name)] = r
		}

		rules = append(rules, r)
	}
	return rules, nil
}

// oneLine formats a node in flow style, with its aliases expanded.
func oneLine(node *yaml.Node) string {
	node = cmp.Or(node.Alias, node)
	var parts []string
	for _, child := range node.Content {
		parts = append(parts, oneLine(child))
	}

	switch node.Kind {
	case yaml.SequenceNode:
		return "[" + strings.Join(parts, ", ") + "]"
	case yaml.MappingNode:
		var pairs []string
		for pair := range slices.Chunk(parts, 2) {
			pairs = append(pairs, strings.Join(pair, ": "))
		}
		return "{" + strings.Join(pairs, ", ") + "}"
	default:
		return node.Value
	}
}

var metricName = regexp.MustCompile(`^[^*]+([._]\*)?$`)

func (r *rule) validate(node *yaml.Node) error {
	for _, name := range r.Names {
		if !metricName.MatchString(name) || strings.HasSuffix(name, "*") && r.Class != Ignored {
			return strictyaml.Errorf(node, "names", "must be exact, or end with _* for the class ignored, got %q", name)
		}
	}

	switch {
	case len(r.Names) == 0:
		return strictyaml.Errorf(node, "names", "must not be empty")
	case r.Source == "":
		return strictyaml.Errorf(node, "source", "must not be empty")
	case slices.Contains(r.States, nil):
		return strictyaml.Errorf(node, "states", "must not have an empty element")
	case r.Heartbeat && (r.Exporter == "" || r.Class == Ignored):
		return strictyaml.Errorf(node, "heartbeat", "requires an exporter and a class other than ignored")
	case !(r.MinChange >= 0):
		return strictyaml.Errorf(node, "min_change", "must not be negative, got %v", r.MinChange)
	case !(r.Capacity >= 0):
		return strictyaml.Errorf(node, "capacity", "must not be negative, got %v", r.Capacity)
	case !(r.Quantile >= 0 && r.Quantile <= 1):
		return strictyaml.Errorf(node, "quantile", "must be between 0 and 1, got %v", r.Quantile)
	}
	return cmp.Or(
		strictyaml.CheckAllowed(node, "class", []Class{r.Class},
			Latency, Errors, Availability, Traffic, CPU, Memory, Disk, Network, Pool, Lag, Status, Unknown, Ignored),
		strictyaml.CheckOptional(node, "harmful", r.Harmful, Up, Down, Either),
		strictyaml.CheckOptional(node, "scope", r.Scope, System, Node),
		strictyaml.CheckAllowed(node, "subject", slices.Sorted(maps.Keys(r.Subject)),
			Service, Namespace, Pod, Host, Address, Topic, Peer, PeerNamespace, Part),
	)
}
