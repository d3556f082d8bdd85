package main

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
)

func TestInternalTrafficOffLoopbackRequiresCredentials(t *testing.T) {
	const advice = " is not a loopback address, so the services must authenticate each other; generate a secret"

	tests := map[string]string{
		"sampling --listen 127.0.0.1:0 --sampling-raft 0.0.0.0:0":         "0.0.0.0:0" + advice,
		"gateway --peer logs=dns:///logs.invalid:7404":                    "peer logs: dns:///logs.invalid:7404" + advice,
		"gateway --peer logs=static:///127.0.0.1:1,logs.invalid:7404":     "peer logs: static:///127.0.0.1:1,logs.invalid:7404" + advice,
		"logs --listen 0.0.0.0:0 --internal-secret hunter2":               "internal-secret: must have at least 32 random characters",
		"logs --internal-tls-ca-file ca --internal-secret " + rand.Text(): "not both",
	}
	for _, service := range serviceNames() {
		tests[service+" --listen 0.0.0.0:0"] = "listen: 0.0.0.0:0" + advice
	}

	for line, want := range tests {
		code, _, stderr := triflow(strings.Fields("serve " + line + " --admin 127.0.0.1:0 --data " + t.TempDir())...)
		require.Equal(t, cli.ExitFailed, code, line)
		require.Contains(t, stderr, want, line)
	}
}
