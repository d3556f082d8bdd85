// Package clitest runs commands in tests.
package clitest

import (
	"strings"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
)

// Run runs a command line of the Kong grammar G and returns its exit code and output.
func Run[G any](args ...string) (code int, stdout, stderr string) {
	var out, errOut strings.Builder
	code = cli.Run(new(G), args, &out, &errOut)
	return code, out.String(), errOut.String()
}
