//go:build linux

// Command lab runs a real application under load, injects faults, and sends its telemetry to Triflow or
// records it. "make lab" runs it in the root of the repository. See README.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/triflow/triflow/test/lab/internal/app"
	"github.com/triflow/triflow/test/lab/internal/sandbox"
)

const defaultEndpoint = "127.0.0.1:4317"

type options struct {
	app, events, endpoint, recordDir string
	isQuick                          bool
}

func main() {
	var o options

	flag.StringVar(&o.app, "app", "", "name of a directory in test/lab/apps, or a path with a slash")
	flag.StringVar(&o.events, "events", "", `regular expression for the names of the events; "none" runs until Ctrl-C`)
	flag.StringVar(&o.endpoint, "endpoint", "", "OTLP/gRPC address of Triflow (default "+defaultEndpoint+" without -record)")
	flag.StringVar(&o.recordDir, "record", "", "empty or new directory for a recording")
	flag.BoolVar(&o.isQuick, "quick", false, "shorten all periods, to try the events")
	flag.Parse()

	// Ctrl-C also ends a program that reads the output, and the recording must still be finished.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)

	r, err := newRun(".", o, os.Stderr)
	if err == nil {
		err = r.execute(ctx)
	}

	stop()

	if err != nil {
		fmt.Fprintln(os.Stderr, "lab:", err)
		os.Exit(1)
	}
}

// newRun validates the options. root is the root of the repository.
func newRun(root string, o options, output io.Writer) (*run, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}

	a, err := findApp(filepath.Join(root, "test/lab/apps"), o.app)
	if err != nil {
		return nil, err
	}

	r := &run{app: a, timing: standardTiming(), endpoint: o.endpoint, recordDir: o.recordDir, log: log.New(output, "", log.Ltime)}
	r.config = sandbox.Config{
		RuntimeDir: filepath.Join(root, "test/lab/runtime"),
		BinDir:     filepath.Join(root, ".bin"),
		CacheDir:   filepath.Join(root, ".bin/lab"),
		Output:     output,
	}

	if o.isQuick {
		r.timing = quickTiming()
	}
	if o.endpoint != "" && o.recordDir != "" {
		return nil, errors.New("only one of ENDPOINT and RECORD may be set")
	}
	if o.endpoint == "" && o.recordDir == "" {
		r.endpoint = defaultEndpoint
	}
	if a.Sealed && r.endpoint != "" {
		return nil, fmt.Errorf("%s is sealed, so it can only be recorded; see test/lab/README.md", a.Name())
	}

	r.events, err = selectEvents(a, o.events)
	return r, err
}

func findApp(appsDir, name string) (*app.App, error) {
	if strings.Contains(name, "/") {
		return app.Load(name)
	}

	entries, err := os.ReadDir(appsDir)
	if err != nil {
		return nil, err
	}

	var names []string

	for _, entry := range entries {
		if entry.Name() == name {
			return app.Load(filepath.Join(appsDir, name))
		}

		names = append(names, entry.Name())
	}
	return nil, fmt.Errorf("APP must be a path or one of %s, got %q", strings.Join(names, ", "), name)
}

func selectEvents(a *app.App, pattern string) (selected []app.Event, err error) {
	if pattern == "none" {
		return nil, nil
	}

	selection, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("EVENTS: %w", err)
	}

	var names []string

	for _, e := range a.Events {
		names = append(names, e.Name)
		if selection.MatchString(e.Name) {
			selected = append(selected, e)
		}
	}

	if pattern != "" && len(selected) == 0 {
		return nil, fmt.Errorf(`EVENTS must be "none" or match one of %s, got %q`, strings.Join(names, ", "), pattern)
	}
	return selected, nil
}
