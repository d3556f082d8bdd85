// Command testbed runs Triflow and the testbed application under load. Start it with "make testbed".
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/harness/testbed"
)

const (
	interval = 50 * time.Millisecond
	// exportDelay exceeds the interval at which the SDKs export spans.
	exportDelay = 7 * time.Second
)

func main() {
	var cfg testbed.Config
	binary := flag.String("triflow", ".bin/triflow", "path of the triflow binary")
	duration := flag.Duration("duration", time.Hour, "duration of the load")
	flag.StringVar(&cfg.SourceDir, "source", "test/harness/testbed", "directory of the testbed's source code")
	flag.StringVar(&cfg.RecordDir, "record", "", "directory that receives a copy of all telemetry")
	flag.Parse()
	if err := run(*binary, cfg, *duration); err != nil {
		fmt.Fprintln(os.Stderr, "testbed:", err)
		os.Exit(1)
	}
}

func run(binary string, cfg testbed.Config, duration time.Duration) (err error) {
	interrupt, stopInterrupt := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stopInterrupt()

	ctx, stop := signal.NotifyContext(interrupt, syscall.SIGTERM)
	defer stop()

	triflow, err := testbed.StartTriflow(ctx, binary)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopTriflow(interrupt, triflow)) }()

	cfg.Endpoint = triflow.Endpoint
	tb, err := testbed.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, tb.Close()) }()

	printProcesses(tb)
	fmt.Printf("\nTriflow is at %s. Sending requests for %v; press Ctrl-C to stop.\n", triflow.URL, duration)
	counts := tb.Load(ctx, int(duration/interval), interval)
	if ctx.Err() != nil {
		return nil // the counts would include the requests that the signal aborted
	}

	for _, name := range slices.Sorted(maps.Keys(counts.Servers)) {
		fmt.Printf("%-13s %d requests, %d errors\n", name, counts.Servers[name].Total, counts.Servers[name].Errors)
	}
	fmt.Printf("%d unexpected responses\n", counts.Unexpected)

	_ = program.Sleep(ctx, exportDelay) // an interrupt skips the last export
	return nil
}

// stopTriflow shuts Triflow down. Ctrl-C also reaches Triflow, and a second signal would end it
// before it has deleted its data.
func stopTriflow(interrupt context.Context, triflow *testbed.Triflow) error {
	if interrupt.Err() != nil {
		select {
		case <-triflow.Exited():
		case <-time.After(program.StopTimeout):
		}
	}
	return triflow.Stop()
}

func printProcesses(tb *testbed.Testbed) {
	const row = "%-13s pid %-8d %s\n"
	for _, name := range slices.Sorted(maps.Keys(tb.Stores)) {
		fmt.Printf(row, name, tb.Stores[name].PID(), tb.Stores[name].Address)
	}

	for _, name := range slices.Sorted(maps.Keys(tb.Services)) {
		for _, r := range tb.Services[name].Replicas() {
			fmt.Printf(row, r.Instance, r.PID(), tb.Services[name].URL)
		}
	}
}
