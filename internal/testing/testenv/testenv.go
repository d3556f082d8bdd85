// Package testenv locates the external prerequisites of integration tests.
//
// Integration tests are named TestIntegration*: "make test" excludes them and
// "make test-integration" runs them. A missing prerequisite fails the test when the CI environment
// variable is set and skips it otherwise.
package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// Missing ends a test whose prerequisite is unavailable. The message should say how to install it.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	stop := t.Skip
	if os.Getenv("CI") != "" {
		stop = t.Fatal
	}
	stop("missing prerequisite: " + fmt.Sprintf(format, args...))
}

// Program returns the path of the named executable on PATH. It calls Missing if there is none.
func Program(t testing.TB, name string) string {
	t.Helper()

	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "%s is not on PATH (make test-integration installs it)", name)
	}
	return path
}
