//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"math"
	"time"

	"github.com/prometheus/procfs"

	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/lab/internal/app"
	"github.com/triflow/triflow/test/lab/internal/harm"
	"github.com/triflow/triflow/test/lab/internal/sandbox"
)

// timing has the lengths of the periods of a run.
type timing struct {
	// warmUp fills caches and lets JIT compilers work. Its telemetry is discarded.
	warmUp time.Duration
	// baseline precedes the first event.
	baseline time.Duration
	// hold is the time between the scripts of an event, and recovery follows the second script.
	hold, recovery time.Duration
}

func standardTiming() timing {
	return timing{warmUp: 2 * time.Minute, baseline: 5 * time.Minute, hold: 80 * time.Second, recovery: 2 * time.Minute}
}

// quickTiming is only long enough to see whether the events work.
func quickTiming() timing {
	return timing{warmUp: 20 * time.Second, baseline: 30 * time.Second, hold: 20 * time.Second, recovery: 22 * time.Second}
}

// label is an entry of faults.json.
type label struct {
	Name      string   `json:"name"`
	StartUnix int64    `json:"start_unix"`
	EndUnix   int64    `json:"end_unix"`
	Entities  []string `json:"entities"`
	Kinds     []string `json:"kinds"`
	Faults    int      `json:"faults,omitempty"`
	// SecondEntities is a part of Entities.
	SecondEntities []string `json:"second_entities,omitempty"`
	Description    string   `json:"description"`
	Fix            string   `json:"fix,omitempty"`
	Source         string   `json:"source,omitempty"`
	Harm           struct {
		// Before covers half a recovery period, and After a whole one.
		Before harm.Summary `json:"before"`
		During harm.Summary `json:"during"`
		After  harm.Summary `json:"after"`
	} `json:"harm,omitzero"`
	// BusyCPU is the fraction of the machine's CPU time that work of normal priority used during the event.
	BusyCPU float64 `json:"busy_cpu"`
	// Warnings lists the ways in which the harm contradicts the label.
	Warnings []string `json:"warnings,omitempty"`
}

// schedule runs the events of a started application.
type schedule struct {
	timing
	sandbox *sandbox.Sandbox
	log     *log.Logger

	// healthy has the operations of the baseline, and labels the finished events.
	healthy harm.Log
	labels  []label
}

// runBaseline fails unless nearly all operations succeed.
func (s *schedule) runBaseline(ctx context.Context) error {
	start := time.Now()

	results, err := s.observe(ctx, s.baseline)
	if err != nil {
		return err
	}

	s.healthy = results.Between(start, time.Now())
	summary := s.healthy.Summarize(s.healthy)
	s.log.Printf("Baseline: %v", summary)

	switch {
	case summary.Requests == 0:
		return fmt.Errorf("no operation finished during the baseline; see %s", s.sandbox.Path("log/load.log"))
	case len(summary.Harmed) > 0:
		return fmt.Errorf("operations fail without a fault: %v; see %s", summary.Harmed, s.sandbox.Path("log/"+loadFile))
	}
	return nil
}

// observe waits, checks the processes, and returns all results of the load.
func (s *schedule) observe(ctx context.Context, d time.Duration) (harm.Log, error) {
	if err := program.Sleep(ctx, d); err != nil {
		return nil, err
	}
	if err := s.sandbox.CheckRunning(ctx); err != nil {
		return nil, err
	}
	return harm.Read(s.sandbox.Path("log/" + loadFile))
}

// runEvent adds a label even if the event fails, because its effects are in the telemetry.
func (s *schedule) runEvent(ctx context.Context, e app.Event) (err error) {
	s.log.Printf("%s: %s", e.Name, e.Description)

	start := time.Now()
	cpu := readCPU()
	err = s.apply(ctx, e)
	end := time.Now()

	l := label{
		Name: e.Name, StartUnix: start.Unix(), EndUnix: end.Unix(), BusyCPU: readCPU().busySince(cpu),
		Entities: append([]string{}, e.Entities...), Kinds: append([]string{}, e.Kinds...),
		SecondEntities: e.SecondEntities, Description: e.Description, Fix: e.Fix, Source: e.Source,
	}
	if len(e.SecondEntities) > 0 {
		l.Entities = append(l.Entities, e.SecondEntities...)
		l.Faults = 2
	}

	var results harm.Log
	if err == nil {
		results, err = s.observe(ctx, s.recovery)
	}
	if err != nil {
		l.Warnings = []string{"the run ended before the harm was measured: " + err.Error()}
		s.labels = append(s.labels, l)
		return err
	}

	l.Harm.Before = results.Between(start.Add(-s.recovery/2), start).FinishedBefore(start).Summarize(s.healthy)
	l.Harm.During = results.Between(start, end).Summarize(s.healthy)
	l.Harm.After = results.Between(end, end.Add(s.recovery)).Summarize(s.healthy)
	l.Warnings = contradictions(e, l.Harm.Before, l.Harm.During)
	s.labels = append(s.labels, l)

	s.log.Printf("  during: %v", l.Harm.During)
	s.log.Printf("  after:  %v", l.Harm.After)

	for _, warning := range l.Warnings {
		s.log.Printf("  warning: %s", warning)
	}
	return nil
}

func (s *schedule) apply(ctx context.Context, e app.Event) error {
	if err := s.sandbox.Run(ctx, e.Inject); err != nil {
		return fmt.Errorf("inject: %w", err)
	}
	if err := program.Sleep(ctx, cmp.Or(e.Hold, s.hold)); err != nil {
		return err
	}
	if err := s.sandbox.Run(ctx, e.Revert); err != nil {
		return fmt.Errorf("revert: %w", err)
	}
	return nil
}

func contradictions(e app.Event, before, during harm.Summary) (warnings []string) {
	if len(before.Harmed) > 0 {
		warnings = append(warnings, "operations were harmed before the event")
	}

	switch isHarmful := len(during.Harmed) > 0; {
	case e.IsFault() && !isHarmful:
		warnings = append(warnings, "the fault harmed too few operations")
	case !e.IsFault() && isHarmful:
		warnings = append(warnings, "the event was not harmless")
	}
	return warnings
}

// cpuSeconds is the CPU time of the machine since it started.
type cpuSeconds struct{ busy, spare float64 }

// readCPU returns the zero value if /proc/stat is not readable.
func readCPU() cpuSeconds {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return cpuSeconds{}
	}

	stat, _ := proc.Stat()
	c := stat.CPUTotal
	return cpuSeconds{busy: c.User + c.System + c.IRQ + c.SoftIRQ + c.Steal, spare: c.Idle + c.Iowait + c.Nice}
}

func (c cpuSeconds) busySince(earlier cpuSeconds) float64 {
	busy := c.busy - earlier.busy
	if busy <= 0 {
		return 0
	}
	return math.Round(100*busy/(busy+c.spare-earlier.spare)) / 100
}
