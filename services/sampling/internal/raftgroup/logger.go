package raftgroup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"

	"github.com/hashicorp/go-hclog"
)

// raftLogger adapts log to the interface required by the Raft library.
func raftLogger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off})
	l.RegisterSink(logSink{log})
	return l
}

type logSink struct{ log *slog.Logger }

// Accept demotes messages by one level, because Raft recovers from the events it warns about, such
// as elections. Errors caused by closing our own connections are logged at debug level.
func (s logSink) Accept(name string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	switch {
	case slices.ContainsFunc(args, isClosedError):
	case level == hclog.Error:
		to = slog.LevelWarn
	case level == hclog.Warn:
		to = slog.LevelInfo
	}
	s.log.Log(context.Background(), to, msg, append([]any{"component", name}, args...)...)
}

func isClosedError(arg any) bool {
	err, ok := arg.(error)
	return ok && (errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe))
}
