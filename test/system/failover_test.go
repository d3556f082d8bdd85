package system

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSecondInstanceOnEmbeddedStorageIsRefused(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 1)[0]
	start(t, "sampling", "--listen", "127.0.0.1:"+port, "--admin", "127.0.0.1:0").match(`serving.*service=sampling `)
	args := func(data string) []string {
		return []string{
			"remediation", "--data", data, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
			"--peer", "sampling=static:///127.0.0.1:" + port, "--peer", unreachablePeer("diagnosis"),
		}
	}
	data := t.TempDir()
	first := start(t, args(data)...)
	first.match(`serving`)
	first.kill()
	restarted := start(t, args(data)...)
	restarted.match(`serving`)
	require.NotContains(t, restarted.output.String(), "another instance")

	second := start(t, args(t.TempDir())...)
	select {
	case <-second.exited:
	case <-time.After(time.Minute):
		require.Fail(t, "the second instance is still running")
	}
	require.Error(t, second.err)
	require.Regexp(t, `another instance is running .* set --clickhouse`, second.output.String())
}
