package system

import (
	"net/http"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestConfigEndpoint(t *testing.T) {
	t.Parallel()
	s := startAll(t, tempPath(t, "data"), "--assembly-trace-idle-timeout", "3s", "--remediation-webhook-secret", "hunter2")
	var got struct {
		Settings []struct{ Name, Value, Default string }
	}
	require.Equal(t, http.StatusOK, s.get("/api/v1/config", &got))

	values := map[string]string{}
	for _, setting := range got.Settings {
		values[setting.Name] = setting.Value
	}
	require.Equal(t, "3s", values["assembly-trace-idle-timeout"])
	require.Equal(t, "30s", values["assembly-trace-max-wait"])
	require.Equal(t, "***", values["remediation-webhook-secret"])
}

func TestDataDirectoryIsLocked(t *testing.T) {
	t.Parallel()
	data := tempPath(t, "data")
	startAll(t, data)
	out, err := exec.Command(binaryPath, "all", "--data", data, "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0",
		"--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--sampling-opamp", "127.0.0.1:0").CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "triflow: ")
	require.Contains(t, string(out), data)
}

func TestGracefulShutdownUnderLoad(t *testing.T) {
	t.Parallel()
	data := tempPath(t, "data")
	s := startAll(t, data)
	acknowledged := map[string]int{}
	load := send(t, s.otlp, 7, acknowledged)
	s.gateway.await(time.Minute, "spans", func() bool { return s.accepted() > 1000 })
	s.gateway.stop()
	load()

	sent := 0
	for _, spans := range acknowledged {
		sent += spans
	}

	s = startAll(t, data)
	require.GreaterOrEqual(t, s.accepted(), uint64(sent))
}
