//go:build virtualclock

// This file builds the binary that test/harness/replay runs. The whole program runs in a bubble of
// testing/synctest, whose clock advances only while all goroutines wait. Timers therefore take no
// time, and none expires because the machine is slow.

package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/diagnosecmd"
	"github.com/triflow/triflow/cmd/triflow/internal/offline"
	"github.com/triflow/triflow/pkg/config/settings"
)

const hasVirtualClock = true

type virtualClockCommands struct {
	Diagnose diagnosecmd.Diagnose `cmd:"" help:"Find root causes in files."`
	Stdio    stdioCmd             `cmd:"" help:"Run all services, and serve HTTP on standard input and output."`
}

func main() {
	args := os.Args[1:]

	runInBubble := func(t *testing.T) {
		// The start must be later than any recording, because ingestion rejects future timestamps.
		time.Sleep(time.Until(time.Date(2040, time.January, 2, 15, 0, 0, 0, time.UTC)))

		services := kong.Bind(diagnosecmd.RunServices(runOffline))
		os.Exit(cli.RunContext(t.Context(), new(virtualClockCommands), args, os.Stdout, os.Stderr, services))
	}

	// Only a test can create a bubble.
	test := testing.InternalTest{Name: "triflow", F: func(t *testing.T) { synctest.Test(t, runInBubble) }}
	os.Args = os.Args[:1]

	testing.Main(nil, []testing.InternalTest{test}, nil, nil)
}

// stdioCmd is "triflow all" with the default configuration. It answers one HTTP/1.1 request at a time,
// and the clock stops between requests. The host of a request is an address in package offline, or
// "clock".
type stdioCmd struct {
	NoAnalysis bool `help:"Store the telemetry, but do not look for incidents."`
}

// Run serves until standard input ends.
func (c stdioCmd) Run(ctx context.Context, k *kong.Context, out io.Writer) error {
	var inputEnd chan struct{}
	if c.NoAnalysis {
		inputEnd = make(chan struct{})
	}

	all := settings.Defaults[allCmd]()

	return runInMemory(ctx, all, inputEnd, k.Stderr, func(_ context.Context, services offline.Services) error {
		return serveStream(bufio.NewReader(os.Stdin), out, services.Client.Transport)
	})
}

func serveStream(in *bufio.Reader, out io.Writer, services http.RoundTripper) error {
	for {
		req, err := http.ReadRequest(in)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read request: %w", err)
		}

		// A service may answer without reading the body, which must not remain in the stream.
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return fmt.Errorf("read request: %w", err)
		}

		req.Body = io.NopCloser(bytes.NewReader(body))

		respond := services.RoundTrip
		if req.Host == "clock" {
			respond = advanceClock
		}

		resp, err := respond(req)
		if err != nil {
			return fmt.Errorf("%s %s: %w", req.Method, req.URL, err)
		}

		resp.Header.Set("Virtual-Time", time.Now().Format(time.RFC3339Nano))
		if err := errors.Join(resp.Write(out), resp.Body.Close()); err != nil {
			return fmt.Errorf("write response: %w", err)
		}
	}
}

// advanceClock sleeps for the duration in the parameter "by".
func advanceClock(req *http.Request) (*http.Response, error) {
	duration, err := time.ParseDuration(req.URL.Query().Get("by"))
	if err != nil {
		return nil, err
	}

	time.Sleep(duration)
	synctest.Wait()

	return &http.Response{StatusCode: http.StatusNoContent, ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{}, Body: http.NoBody}, nil
}
