package raftgroup

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLoggerSuppressesShutdownErrors(t *testing.T) {
	var out bytes.Buffer
	log := raftLogger(slog.New(slog.NewTextHandler(&out, nil)))
	log.Error("failed to accept connection", "error", net.ErrClosed)
	require.Empty(t, out.String())
	log.Error("failed to accept connection", "error", errors.New("too many open files"))
	require.Contains(t, out.String(), "level=WARN")
}
