// Command simulate scores a triflow binary on simulated systems, or runs scenario files. See docs/simulation.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/triflow/triflow/test/harness/replay"
	"github.com/triflow/triflow/test/simulation/generate"
	"github.com/triflow/triflow/test/simulation/judge"
	"github.com/triflow/triflow/test/simulation/model"
	"github.com/triflow/triflow/test/simulation/scenario"
)

// maxSystems limits a run, which holds all scenarios in memory.
const maxSystems = 100_000

type command struct {
	runner  replay.Runner
	seed    uint64
	systems int
	shrinks bool
	output  string
}

func main() {
	var c command

	flag.StringVar(&c.runner.Binary, "binary", "triflow", "triflow binary to score")
	flag.Uint64Var(&c.seed, "seed", 1, "seed of the first system")
	flag.IntVar(&c.systems, "systems", 1, "number of systems; one is printed as a scenario with its messages")
	flag.BoolVar(&c.shrinks, "shrink", true, "shrink the system of a single seed if it fails")
	flag.StringVar(&c.output, "write", "", "write the OTLP requests of one seed or scenario to this file, without analyzing them")

	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "Usage: simulate [flags] [scenario file...]")
		flag.PrintDefaults()
	}
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := c.run(ctx, flag.Args())

	stop()

	if err != nil {
		fmt.Fprintln(os.Stderr, "simulate:", err)
		os.Exit(1)
	}
}

func (c *command) run(ctx context.Context, paths []string) error {
	switch {
	case c.systems < 1 || c.systems > maxSystems:
		return fmt.Errorf("-systems must be between 1 and %d, got %d", maxSystems, c.systems)
	case c.systems > 1 && len(paths) > 0:
		return errors.New("-systems cannot be combined with scenario files")
	case c.output != "" && (c.systems > 1 || len(paths) > 1):
		return errors.New("-write requires one seed or one scenario file")
	case c.output != "":
		return c.write(paths)
	case len(paths) > 0:
		return c.runFiles(ctx, paths)
	case c.systems == 1:
		return c.runSeed(ctx)
	}
	return c.score(ctx)
}

func (c *command) write(paths []string) (err error) {
	var s *scenario.Scenario

	if len(paths) == 0 {
		s, err = generate.Scenario(c.seed)
	} else {
		s, err = scenario.ReadFile(paths[0])
	}

	if err != nil {
		return err
	}

	telemetry, err := model.Telemetry(s)
	if err != nil {
		return err
	}
	return os.WriteFile(c.output, telemetry, 0o644)
}

func (c *command) runFiles(ctx context.Context, paths []string) error {
	var scenarios []*scenario.Scenario

	for _, path := range paths {
		s, err := scenario.ReadFile(path)
		if err != nil {
			return err
		}

		scenarios = append(scenarios, s)
	}

	results, err := judge.RunAll(ctx, c.runner, scenarios)
	if err != nil {
		return err
	}

	failed := 0

	for i, r := range results {
		fmt.Printf("%s\n%s", paths[i], r)

		for _, check := range r.Checks() {
			fmt.Println(check)

			if !check.Passed {
				failed++
			}
		}

		fmt.Println()
	}

	if failed > 0 {
		return fmt.Errorf("failed checks: %d", failed)
	}
	return nil
}

func (c *command) runSeed(ctx context.Context) error {
	s, err := generate.Scenario(c.seed)
	if err != nil {
		return err
	}

	r, err := judge.Run(ctx, c.runner, s)
	if err != nil {
		return err
	}

	fmt.Printf("# %s\n%s%s", generate.Name(c.seed), s, r)

	if r.Grade().IsPerfect() || !c.shrinks {
		return nil
	}

	fmt.Fprintln(os.Stderr, "Shrinking. This takes a few minutes.")

	if r, err = c.shrink(ctx, r); err != nil {
		return err
	}

	fmt.Printf("\n# %s, shrunk\n%s%s", generate.Name(c.seed), r.Scenario, r)
	return nil
}

// shrink returns the result of the smallest part of a scenario that has the same defect.
func (c *command) shrink(ctx context.Context, r *judge.Result) (*judge.Result, error) {
	defect := r.Grade().Defect()

	small, err := scenario.Shrink(r.Scenario, func(candidates []*scenario.Scenario) (fails []bool, err error) {
		results, err := judge.RunAll(ctx, c.runner, candidates)
		if err != nil {
			return nil, err
		}

		for _, result := range results {
			fails = append(fails, result.Grade().Defect() == defect)
		}
		return fails, nil
	})
	if err != nil {
		return nil, err
	}

	small.Expectations = r.Scenario.Expectations
	return judge.Run(ctx, c.runner, small)
}

// score prints the scores of consecutive seeds, and meanwhile each defect to standard error.
func (c *command) score(ctx context.Context) (err error) {
	scenarios := make([]*scenario.Scenario, c.systems)

	for i := range scenarios {
		if scenarios[i], err = generate.Scenario(c.seed + uint64(i)); err != nil {
			return err
		}
	}

	systems := make([]system, c.systems)

	err = judge.RunEach(ctx, c.runner, scenarios, func(i int, r *judge.Result) {
		seed := r.Scenario.Seed
		systems[i] = summarize(generate.Name(seed), r)

		if defect := systems[i].grade.Defect(); defect != "" {
			fmt.Fprintf(os.Stderr, "seed %d (%s): %s\n", seed, generate.Name(seed), defect)
		}
	})
	if err != nil {
		return err
	}

	return writeReport(os.Stdout, c.seed, systems)
}
