package toolscmd

import "github.com/triflow/triflow/cmd/triflow/internal/clitest"

// triflow runs a command of this package and returns its exit code and output.
func triflow(args ...string) (code int, stdout, stderr string) {
	type commands struct {
		AttestationKey AttestationKey `cmd:""`
		Restore        Restore        `cmd:""`
	}

	return clitest.Run[commands](args...)
}
