package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/pkg/security/auth"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// configCmd prints the configuration that results from flags, environment, file and defaults.
type configCmd struct {
	commonFlags
	discoveryFlags
	serviceConfigs
	Access auth.Config `embed:""`
}

// Validate reports all invalid settings.
func (c configCmd) Validate() error {
	return errors.Join(c.discoveryFlags.Validate(), c.serviceConfigs.Validate(), c.Access.Validate())
}

// Run prints the settings and marks non-default values with an asterisk.
func (configCmd) Run(k *kong.Context, out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, s := range effectiveSettings(k) {
		mark := " "
		if s.GetValue() != s.GetDefault() {
			mark = "*"
		}
		fmt.Fprintf(w, "%s %s\t%s\n", mark, s.GetName(), s.GetValue())
	}
	return w.Flush()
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
		list = append(list, &gatewayv1.Setting{Name: flag.Name, Value: formatValue(value), Default: formatDefault(value, flag.Default), Help: flag.Help})
	}
	slices.SortFunc(list, func(a, b *gatewayv1.Setting) int { return strings.Compare(a.GetName(), b.GetName()) })
	return list
}

// formatDefault normalizes a default so that it can be compared with formatValue(value).
func formatDefault(value any, raw string) string {
	switch value.(type) {
	case time.Duration:
		if d, err := time.ParseDuration(raw); err == nil {
			return formatValue(d)
		}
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
		return strings.Join(v, ",")
	default:
		return fmt.Sprint(v)
	}
}

func formatMap[V any](pairs map[string]V) string {
	var all []string
	for key, value := range pairs {
		all = append(all, fmt.Sprint(key, "=", value))
	}
	slices.Sort(all)
	return strings.Join(all, ";")
}
