package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/triflow/triflow/test/bench/internal/assembly"
	"github.com/triflow/triflow/test/bench/internal/ingestion"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/bench/internal/sampling"
	"github.com/triflow/triflow/test/bench/internal/system"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

type options struct {
	binary string
	out    string
	data   string
	only   string
	// collector and baseline are optional binaries to compare with.
	collector, baseline string
	row                 time.Duration
	rows                *regexp.Regexp // nil selects all
	load                loadgen.Load
	// decisions is the number of stored decisions at which sampling's memory is measured.
	decisions    uint64
	live, stored uint64
	// chserver is the binary for the search benchmark.
	chserver string
	// rounds and requestSpans apply to the sdk benchmark.
	rounds, requestSpans int

	fleet      system.FleetSuite
	recording  system.RecordingSuite
	interfaces system.InterfaceSuite
}

func parse(args []string) (o options, err error) {
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.StringVar(&o.binary, "triflow", "../.bin/triflow", "binary to measure")
	flags.StringVar(&o.out, "out", "", "Markdown file to update; by default results are only printed")
	flags.StringVar(&o.data, "data", os.TempDir(), "parent of the data directories; its disk affects the results")
	flags.StringVar(&o.only, "only", "", "run one suite: ingestion, sampling, assembly, sdk, system, fleet, interfaces, recording or search")
	flags.StringVar(&o.collector, "collector", "", "only compare with this OpenTelemetry Collector binary, which needs otlp, tail_sampling and file_storage")
	flags.StringVar(&o.baseline, "baseline", "", "only compare the CPU per span of 'triflow all' with this other triflow binary")
	flags.DurationVar(&o.row, "row", 5*time.Second, "duration of each ingestion and sampling benchmark; assembly uses twice this")
	flags.Func("rows", "run only the ingestion or search benchmarks that match this regular expression", func(text string) (err error) {
		o.rows, err = regexp.Compile(text)
		return err
	})
	flags.Uint64Var(&o.live, "live", 1_000_000, "number of live traces for the assembly memory benchmark")
	flags.Uint64Var(&o.stored, "stored", 10_000_000, "number of stored spans for the query and search benchmarks")
	flags.StringVar(&o.chserver, "chserver", "../.bin/chserver", "ClickHouse server for -only search")
	flags.IntVar(&o.rounds, "rounds", 3, "rounds of the sdk suite")
	flags.IntVar(&o.requestSpans, "request-spans", 512, "spans per request in the sdk suite")
	history := flags.Duration("history", 20*time.Minute, "telemetry that the fleet suite first sends at full speed")
	flags.IntVar(&o.fleet.Services, "services", 200, "number of services in the fleet suite")
	flags.StringVar(&o.recording.Dir, "recording", "lab/recordings/fhir", "recording of the lab for -only recording")
	quick := flags.Bool("quick", false, "smoke test with 1s benchmarks and small data sets")
	o.load.Shape = loadgen.ShopShape(512)
	flags.DurationVar(&o.load.Duration, "duration", 20*time.Second, "load duration for the system suite and for comparisons, which add a warm-up of equal length")
	flags.IntVar(&o.load.Connections, "connections", 4, "connections in the system suite and with -baseline, each with one export in flight")
	flags.Float64Var(&o.load.Rate, "rate", 0, "spans per second in the system and sdk suites and with -baseline; 0 is unlimited, or 50,000 for sdk")
	if err := flags.Parse(args); err != nil {
		return o, err
	}

	o.decisions = 10_000_000
	o.fleet.Baseline = o.baseline
	o.recording.Baseline = o.baseline
	o.interfaces = system.InterfaceSuite{Baseline: o.baseline, WebDir: "../gateway/web", TracesPerSecond: 100, Budget: time.Second}
	o.fleet.Phases = system.FleetPhases{History: *history, Settle: 90 * time.Second, Steady: 2 * time.Minute, Fault: 90 * time.Second}
	if *quick {
		o.fleet.Phases = system.FleetPhases{History: 10 * time.Second, Steady: 5 * time.Second}
		o.interfaces.TracesPerSecond = 10
		o.interfaces.Budget = 100 * time.Millisecond
		o.rounds = 1
		o.row, o.decisions, o.live, o.stored = time.Second, 500_000, 50_000, 200_000
	}
	if o.data, err = filepath.Abs(o.data); err != nil {
		return o, fmt.Errorf("data: %w", err)
	}
	return o, o.validate()
}

// validate reports all invalid options.
func (o options) validate() error {
	var errs []error
	want := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	suites := []string{"ingestion", "sampling", "assembly", "sdk", "system", "fleet", "interfaces", "recording", "search"}

	want(o.only == "" || slices.Contains(suites, o.only), "-only must be one of %v, got %q", suites, o.only)
	want(o.rows == nil || o.out == "", "-rows cannot be combined with -out, which needs all rows")
	want(o.live >= 1, "-live must be at least 1")
	want(o.stored >= 1, "-stored must be at least 1")
	want(o.fleet.Services >= 16, "-services must be at least 16")
	want(o.rounds >= 1, "-rounds must be at least 1")
	want(o.requestSpans >= 2, "-request-spans must be at least 2, got %d", o.requestSpans)
	want(o.fleet.Phases.History >= 0, "-history must not be negative, got %v", o.fleet.Phases.History)
	want(o.row > 0, "-row must be positive, got %v", o.row)
	want(o.load.Duration > 0, "-duration must be positive, got %v", o.load.Duration)
	want(o.load.Connections >= 1, "-connections must be at least 1, got %d", o.load.Connections)
	want(o.load.Rate >= 0, "-rate must not be negative, got %v", o.load.Rate)
	return errors.Join(errs...)
}

// selected reports whether a suite should run.
func (o options) selected(suite string) bool {
	if o.collector != "" || o.baseline != "" {
		return false
	}
	return o.only == "" || o.only == suite
}

func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return nil
		}
		return err
	}

	env := report.NewEnvironment(ctx, args, o.data)
	var sections []report.Section
	var ledgerErr error
	if o.selected("ingestion") {
		m := ingestion.NewSuite(o.row)
		m.Filter = o.rows
		if err := m.Measure(ctx, o.binary, o.data, os.Stderr); err != nil {
			return err
		}

		sections = append(sections, m.Section(env))
	}
	if o.selected("sampling") {
		e := sampling.NewSuite(o.row, o.decisions)
		if err := e.Measure(ctx, o.binary, o.data, os.Stderr); err != nil {
			return fmt.Errorf("sampling: %w", err)
		}

		sections = append(sections, e.Section(env))
	}
	if o.selected("assembly") {
		s := assembly.NewSuite(o.row, o.live, o.stored)
		if err := s.Measure(ctx, o.binary, o.data, os.Stderr); err != nil {
			return fmt.Errorf("assembly: %w", err)
		}

		sections = append(sections, s.Section(env))
	}
	if o.selected("sdk") || o.only == "sdk" {
		s := system.SDKSuite{
			Collector: o.collector, Baseline: o.baseline,
			Duration: o.load.Duration, Rounds: o.rounds, Rate: o.load.Rate, RequestSpans: o.requestSpans,
		}

		section, err := s.Measure(ctx, env, o.binary, o.data, os.Stderr)
		if err != nil {
			return err
		}

		sections = append(sections, section)
	}
	if o.selected("fleet") || o.only == "fleet" {
		section, err := o.fleet.Measure(ctx, env, o.binary, o.data, os.Stderr)
		if err != nil {
			return fmt.Errorf("fleet: %w", err)
		}

		sections = append(sections, section)
	}
	if o.selected("interfaces") || o.only == "interfaces" {
		section, err := o.interfaces.Measure(ctx, env, o.binary, o.data, os.Stderr)
		if err != nil {
			return fmt.Errorf("interfaces: %w", err)
		}

		sections = append(sections, section)
	}
	if o.only == "recording" {
		section, err := o.recording.Measure(ctx, env, o.binary, o.data)
		if err != nil {
			return fmt.Errorf("recording: %w", err)
		}

		sections = append(sections, section)
	}
	if o.only == "search" {
		s := system.Storage{Triflow: o.binary, Chserver: o.chserver, Dir: o.data, Spans: o.stored, Progress: os.Stderr}

		section, err := s.MeasureSearch(ctx, env, o.rows)
		if err != nil {
			return fmt.Errorf("search: %w", err)
		}

		sections = append(sections, section)
	}
	if o.collector != "" && o.only != "sdk" {
		all := system.CollectorComparisons(o.collector, o.load.Duration)
		for _, c := range all {
			if err := c.Measure(ctx, o.binary, o.data, os.Stderr); err != nil {
				return err
			}
		}

		sections = append(sections, system.CollectorSection(env, all))
	}
	if o.baseline != "" && !slices.Contains([]string{"sdk", "fleet", "interfaces", "recording"}, o.only) {
		c := system.BaselineComparison(o.baseline, o.load)
		if err := c.Measure(ctx, o.binary, o.data, os.Stderr); err != nil {
			return err
		}

		sections = append(sections, system.BaselineSection(env, c))
	}
	if o.selected("system") {
		r := &system.Suite{Env: env, Load: o.load}
		if err := r.Measure(ctx, o.binary, o.data); err != nil {
			return err
		}

		sections, ledgerErr = append(sections, r.Section()), r.LedgerError()
	}
	if o.rows == nil || o.only == "search" { // with -rows, the tables of ingestion would be incomplete
		fmt.Print(report.Merge("", sections...))
	}
	if o.out != "" {
		if err := report.Write(o.out, sections); err != nil {
			return err
		}
	}
	return ledgerErr
}
