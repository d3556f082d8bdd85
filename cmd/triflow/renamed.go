package main

import (
	"os"
	"strings"

	"github.com/alecthomas/kong"
)

// The settings of notifications omit the prefix of the service that sends them. Earlier versions had it, so those
// names are still accepted as flags, variables and keys.
const notifyPrefix, formerNotifyPrefix = "notify-", "remediation-notify-"

// currentName returns the name of a setting, given its current or former one.
func currentName(name string) string {
	if rest, ok := strings.CutPrefix(name, formerNotifyPrefix); ok {
		return notifyPrefix + rest
	}
	return name
}

// renameNotifyFlags must run before the names of the environment variables are derived.
func renameNotifyFlags(k *kong.Kong) error {
	return kong.Visit(k.Model, func(node kong.Visitable, next kong.Next) error {
		if flag, ok := node.(*kong.Flag); ok && currentName(flag.Name) != flag.Name {
			flag.Aliases = append(flag.Aliases, flag.Name)
			flag.Name = currentName(flag.Name)
		}
		return next(nil)
	})
}

// formerName returns the name that a flag had in earlier versions, or "" if it is unchanged.
func formerName(flag *kong.Flag) string {
	if rest, ok := strings.CutPrefix(flag.Name, notifyPrefix); ok {
		return formerNotifyPrefix + rest
	}
	return ""
}

// formerVariable is like os.LookupEnv for the former name of a flag.
func formerVariable(flag *kong.Flag) (string, bool) {
	name := formerName(flag)
	if name == "" {
		return "", false
	}
	return os.LookupEnv("TRIFLOW_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")))
}

// resolveFormerVariable is a kong.ResolverFunc. The former variable overrides the current one, for which the Helm
// chart sets defaults.
func resolveFormerVariable(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	if value, _ := formerVariable(flag); value != "" {
		return value, nil
	}
	return nil, nil
}
