package main

import (
	"fmt"
	"runtime/debug"

	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/gateway/web"
)

// version is set by the linker, except with "go install".
var version string

// buildVersion returns the version from the linker or else the version of the module, which the go
// command derives from the tag or the commit.
func buildVersion() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "unversioned"
}

type versionCmd struct{}

// Run prints the version, and a note on standard error if the web UI is missing.
func (versionCmd) Run(k *kong.Context) error {
	if !web.IsEmbedded() {
		defer fmt.Fprintln(k.Stderr, web.MissingMessage)
	}

	_, err := fmt.Fprintln(k.Stdout, "triflow", buildVersion())
	return err
}
