// Command record runs a session of faults on the testbed and writes the telemetry and the true
// causes to a directory. Start it with "make testbed-record".
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/triflow/triflow/test/harness/testbed/session"
)

func main() {
	path := flag.String("session", "", "path of the session file")
	out := flag.String("out", "", "output directory")
	source := flag.String("source", "test/harness/testbed", "directory of the testbed's source code")
	flag.Parse()
	if err := run(*path, *source, *out); err != nil {
		fmt.Fprintln(os.Stderr, "record:", err)
		os.Exit(1)
	}
}

func run(path, source, out string) error {
	if path == "" || out == "" {
		return errors.New("-session and -out are required")
	}

	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	s, err := session.Parse(data)
	if err != nil {
		return fmt.Errorf("parse %s: %w", path, err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return s.Record(ctx, source, out)
}
