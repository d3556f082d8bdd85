package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"
)

// yamlResolver resolves flags from a YAML file: "logs: {retention: 1h}" sets --logs-retention.
type yamlResolver struct {
	name   string
	values map[string]any
}

// loadYAML is a kong.ConfigurationLoader.
func loadYAML(r io.Reader) (kong.Resolver, error) {
	f := yamlResolver{name: "configuration", values: map[string]any{}}
	if named, ok := r.(interface{ Name() string }); ok {
		f.name = named.Name()
	}
	var tree map[string]any
	if err := yaml.NewDecoder(r).Decode(&tree); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: %w", f.name, err)
	}
	f.flatten("", tree)
	return f, nil
}

// flatten joins nested keys with dashes. It also keeps the maps themselves, for map-valued flags.
func (r yamlResolver) flatten(prefix string, tree map[string]any) {
	for key, v := range tree {
		name := prefix + strings.ReplaceAll(key, "_", "-")
		r.values[name] = v
		if child, ok := v.(map[string]any); ok {
			r.flatten(name+"-", child)
		}
	}
}

// Validate implements kong.Resolver. It rejects keys that match no flag of any command.
func (r yamlResolver) Validate(app *kong.Application) error {
	known := map[string]*kong.Flag{}
	for _, command := range app.Children {
		for _, flag := range command.Flags {
			known[flag.Name] = flag
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.values)) {
		if known[name] == nil && !r.isSectionOrMapKey(name, known) {
			return fmt.Errorf("%s: %s: unknown setting; run `triflow config` for a list", r.name, name)
		}
	}
	return nil
}

// isSectionOrMapKey reports whether name is a section containing known flags or a key of a
// map-valued flag.
func (r yamlResolver) isSectionOrMapKey(name string, known map[string]*kong.Flag) bool {
	_, isMap := r.values[name].(map[string]any)
	for flag, k := range known {
		if isMap && strings.HasPrefix(flag, name+"-") || k.IsMap() && strings.HasPrefix(name, flag+"-") {
			return true
		}
	}
	return false
}

// Resolve implements kong.Resolver.
func (r yamlResolver) Resolve(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	for _, env := range flag.Envs {
		if _, set := os.LookupEnv(env); set {
			return nil, nil
		}
	}
	switch v := r.values[flag.Name].(type) {
	case map[string]any:
		if !flag.IsMap() {
			return nil, nil
		}
		var pairs []string
		for _, key := range slices.Sorted(maps.Keys(v)) {
			pairs = append(pairs, fmt.Sprintf("%s=%v", key, v[key]))
		}
		return strings.Join(pairs, string(flag.Tag.MapSep)), nil
	case []any:
		var items []string
		for _, item := range v {
			items = append(items, fmt.Sprint(item))
		}
		return strings.Join(items, string(flag.Tag.Sep)), nil
	case nil:
		return nil, nil
	default:
		return fmt.Sprint(v), nil
	}
}
