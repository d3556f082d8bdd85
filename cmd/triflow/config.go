package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/security/auth"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	"github.com/triflow/triflow/services/watcher"
)

// configCmd prints the configuration that results from flags, environment, file and defaults.
type configCmd struct {
	commonFlags
	discoveryFlags
	demoFlags
	serviceConfigs
	Access  auth.Config    `embed:""`
	Watcher watcher.Config `embed:"" prefix:"watcher-"`

	// Only some commands have these settings, with different defaults.
	Listen            string `name:"listen" help:"Listen address of the internal gRPC API of a single service."`
	Advertise         string `name:"advertise" help:"Host at which other instances reach a single service." placeholder:"HOST"`
	Admin             string `name:"admin" help:"Listen address for /healthz, /readyz and /metrics."`
	AttestationListen string `name:"attestation-listen" help:"Listen address of 'triflow all' for receipts from other ingestion instances."`
}

// Validate reports all invalid settings.
func (c configCmd) Validate() error {
	return errors.Join(c.discoveryFlags.Validate(), c.serviceConfigs.Validate(), c.Access.Validate(), c.Watcher.Validate())
}

// Run prints the settings as YAML.
func (c *configCmd) Run(k *kong.Context, out io.Writer) error {
	if c.Demo {
		c.relaxRemediationLimits(k)
	}
	return printConfig(k, out)
}

// effectiveSettings returns the settings of the selected command, sorted by name. Secrets are
// redacted by their String methods.
func effectiveSettings(k *kong.Context) []*gatewayv1.Setting {
	var list []*gatewayv1.Setting
	for _, flag := range k.Selected().Flags {
		if flag.Name == "help" || flag.Hidden {
			continue
		}

		value := k.FlagValue(flag)
		if flag.Tag.Type == "bytes" {
			value = settings.Bytes(reflect.ValueOf(value).Int())
		}

		list = append(list, &gatewayv1.Setting{Name: flag.Name, Value: formatValue(value), Default: formatDefault(value, flag.Default), Help: flag.Help})
	}
	slices.SortFunc(list, func(a, b *gatewayv1.Setting) int { return strings.Compare(a.GetName(), b.GetName()) })
	return list
}

// formatDefault normalizes a default so that it can be compared with formatValue(value).
func formatDefault(value any, raw string) string {
	switch value.(type) {
	case bool:
		return formatValue(raw == "true")
	case float64:
		if f, err := strconv.ParseFloat(raw, 64); err == nil {
			return formatValue(f)
		}
	}
	return raw
}

// formatValue formats v in command-line syntax.
func formatValue(v any) string {
	switch v := v.(type) {
	case map[string]string:
		return formatMap(v)
	case map[string]time.Duration:
		return formatMap(v)
	case []string:
		return kong.JoinEscaped(v, ',')
	case time.Duration:
		return settings.FormatDuration(v)
	default:
		return fmt.Sprint(v)
	}
}

func formatMap[V any](pairs map[string]V) string {
	var all []string
	for key, value := range pairs {
		all = append(all, key+"="+formatValue(value))
	}
	slices.Sort(all)
	return kong.JoinEscaped(all, ';')
}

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
	for _, command := range cli.TopLevelCommands(app) {
		for _, flag := range command.Flags {
			known[flag.Name] = flag
			if former := formerName(flag); former != "" {
				known[former] = flag
			}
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
		if isMap && strings.HasPrefix(flag, name+"-") {
			return true
		}
		if k.IsMap() && strings.HasPrefix(name, flag+"-") {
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
	if _, set := formerVariable(flag); set {
		return nil, nil
	}

	value := r.values[flag.Name]
	if value == nil {
		value = r.values[formerName(flag)]
	}

	if _, isSection := value.(map[string]any); !isSection && strings.Contains(fmt.Sprint(value), settings.Redacted) {
		return nil, fmt.Errorf("the value in %s is redacted (%s); replace it or set %s", r.name, settings.Redacted, strings.Join(flag.Envs, " or "))
	}
	if value == "" && flag.Default == "" {
		return nil, nil // Kong would expand an empty path to the working directory
	}

	switch v := value.(type) {
	case map[string]any:
		if !flag.IsMap() {
			return nil, nil
		}
		var pairs []string
		for _, key := range slices.Sorted(maps.Keys(v)) {
			pairs = append(pairs, fmt.Sprintf("%s=%v", key, v[key]))
		}
		return kong.JoinEscaped(pairs, flag.Tag.MapSep), nil
	case []any:
		var items []string
		for _, item := range v {
			items = append(items, fmt.Sprint(item))
		}
		return kong.JoinEscaped(items, flag.Tag.Sep), nil
	case nil:
		return nil, nil
	default:
		return fmt.Sprint(v), nil
	}
}
