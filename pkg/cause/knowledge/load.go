package knowledge

import (
	"cmp"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/internal/strictyaml"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// requiredProbability is the default probability of a required symptom.
const requiredProbability = 0.8

//go:embed default.yaml
var defaultYAML string

var builtIn = sync.OnceValue(func() *Base {
	b := &Base{Metrics: semantics.Default(), Aliases: map[string]string{}}
	if err := yaml.Unmarshal([]byte(defaultYAML), b); err != nil {
		panic(err) // the file is embedded and tested
	}

	for _, f := range b.Faults {
		f.setDefaults()
	}
	return b
})

// File is a YAML file that extends the knowledge base. Name is used in errors.
type File struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Default returns the built-in knowledge base.
func Default() *Base { return builtIn() }

// Load returns the built-in knowledge base extended by files. A definition replaces an earlier one
// of the same name. Errors have the file name and line.
func Load(files ...File) (*Base, error) {
	b := &Base{
		Symptoms: slices.Clone(Default().Symptoms), Faults: slices.Clone(Default().Faults),
		Metrics: semantics.Default(), Aliases: map[string]string{},
	}
	for _, f := range files {
		if err := b.extend(f); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return b, nil
}

// extend adds the definitions of all YAML documents in a file.
func (b *Base) extend(f File) error {
	roots, err := strictyaml.Documents([]byte(f.Text))
	if err != nil {
		return err
	}

	for _, root := range roots {
		if err := b.addDocument(f.Name, root); err != nil {
			return err
		}
	}
	return nil
}

func (b *Base) addDocument(file string, root *yaml.Node) (err error) {
	var document struct {
		Symptoms []yaml.Node       `yaml:"symptoms"`
		Faults   []yaml.Node       `yaml:"faults"`
		Metrics  []yaml.Node       `yaml:"metrics"`
		Aliases  map[string]string `yaml:"aliases"`
	}
	if err := strictyaml.Decode(root, &document); err != nil {
		return err
	}

	for i := range document.Symptoms {
		if err := b.addSymptom(&document.Symptoms[i]); err != nil {
			return err
		}
	}

	for i := range document.Faults {
		if err := b.addFault(&document.Faults[i]); err != nil {
			return err
		}
	}
	maps.Copy(b.Aliases, document.Aliases)

	for _, alias := range slices.Sorted(maps.Keys(b.Aliases)) {
		if target := b.Aliases[alias]; target == "" || b.Aliases[target] != "" {
			return strictyaml.Errorf(root, "aliases", "%s must refer to an entity that is not an alias, got %q", alias, target)
		}
	}

	b.Metrics, err = b.Metrics.Extend(file, document.Metrics, b.checkState)
	return err
}

func (b *Base) addSymptom(node *yaml.Node) error {
	s := &Symptom{}
	if err := strictyaml.Decode(node, s); err != nil {
		return err
	}
	if err := validateSymptom(node, s); err != nil {
		return err
	}

	s.Description = cmp.Or(s.Description, string(s.Name))
	b.Symptoms = append(slices.DeleteFunc(b.Symptoms, func(old *Symptom) bool { return old.Name == s.Name }), s)
	return nil
}

func (b *Base) addFault(node *yaml.Node) error {
	f := &Fault{}
	if err := strictyaml.Decode(node, f); err != nil {
		return err
	}
	if err := cmp.Or(validateFault(node, f), b.validateReferences(node, f)); err != nil {
		return err
	}
	f.setDefaults()
	b.Faults = append(slices.DeleteFunc(b.Faults, func(old *Fault) bool { return old.Kind == f.Kind }), f)
	return nil
}

func (f *Fault) setDefaults() {
	f.Prior = cmp.Or(f.Prior, 1)
	f.Why = cmp.Or(f.Why, f.Title+".")
	if f.Expected == nil {
		f.Expected = map[fact.Symptom]float64{}
	}

	for _, name := range slices.Concat(f.Required...) {
		f.Expected[name] = cmp.Or(f.Expected[name], requiredProbability)
	}
}
