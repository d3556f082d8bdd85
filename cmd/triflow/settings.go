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

// settingsCmd prints the settings of all roles: from flags, environment, file and defaults.
type settingsCmd struct {
	settings
	neighbours
	everything
	Access auth.Config `embed:""`
}

// Validate names every setting that is out of its range.
func (c settingsCmd) Validate() error {
	return errors.Join(c.neighbours.Validate(), c.everything.Validate(), c.Access.Validate())
}

// Run prints them by name, those that differ from their default marked by a star.
func (settingsCmd) Run(k *kong.Context, out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, s := range inForce(k) {
		mark := " "
		if s.GetValue() != s.GetDefault() {
			mark = "*"
		}
		fmt.Fprintf(w, "%s %s\t%s\n", mark, s.GetName(), s.GetValue())
	}
	return w.Flush()
}

// inForce lists the settings of the command that is being run, by name. A secret shows as its own String has it.
func inForce(k *kong.Context) []*gatewayv1.Setting {
	var list []*gatewayv1.Setting
	for _, flag := range k.Selected().Flags {
		if flag.Name == "help" || flag.Hidden {
			continue
		}
		value := k.FlagValue(flag)
		list = append(list, &gatewayv1.Setting{Name: flag.Name, Value: text(value), Default: alike(value, flag.Default), Help: flag.Help})
	}
	slices.SortFunc(list, func(a, b *gatewayv1.Setting) int { return strings.Compare(a.GetName(), b.GetName()) })
	return list
}

// alike writes a default as text writes a value of that type, so that the two can be compared.
func alike(value any, typed string) string {
	switch value.(type) {
	case time.Duration:
		if d, err := time.ParseDuration(typed); err == nil {
			return text(d)
		}
	case bool:
		return text(typed == "true")
	case float64:
		if f, err := strconv.ParseFloat(typed, 64); err == nil {
			return text(f)
		}
	}
	return typed
}

// text gives a value as it would be typed.
func text(v any) string {
	switch v := v.(type) {
	case map[string]string:
		return joined(v)
	case map[string]time.Duration:
		return joined(v)
	case []string:
		return strings.Join(v, ",")
	default:
		return fmt.Sprint(v)
	}
}

func joined[V any](pairs map[string]V) string {
	var all []string
	for key, value := range pairs {
		all = append(all, fmt.Sprint(key, "=", value))
	}
	slices.Sort(all)
	return strings.Join(all, ";")
}
