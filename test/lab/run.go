//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"github.com/triflow/triflow/test/lab/internal/app"
	"github.com/triflow/triflow/test/lab/internal/recording"
	"github.com/triflow/triflow/test/lab/internal/sandbox"
)

const (
	loadFile        = "load.jsonl"
	compressTimeout = 30 * time.Minute
)

// run is one use of an application.
type run struct {
	app    *app.App
	config sandbox.Config
	timing timing
	// Without events, the run lasts until it is interrupted.
	events []app.Event
	// Exactly one of endpoint and recordDir is set.
	endpoint, recordDir string
	log                 *log.Logger
}

// execute leaves no process. If the run fails or ctx is canceled, it keeps what it has recorded.
func (r *run) execute(ctx context.Context) (err error) {
	telemetry := receiver{log: r.log}

	if r.endpoint != "" {
		if telemetry.triflow, err = connect(ctx, r.endpoint); err != nil {
			return err
		}
		defer telemetry.triflow.Close()
	}
	if r.recordDir != "" {
		if err := makeEmptyDir(r.recordDir); err != nil {
			return fmt.Errorf("RECORD: %w", err)
		}
	}

	box, err := sandbox.Open(ctx, r.config, r.app)
	if err != nil {
		return err
	}

	s := &schedule{timing: r.timing, sandbox: box, log: r.log, labels: []label{}}

	err = errors.Join(r.operate(ctx, s, &telemetry), box.Close())
	if telemetry.writer != nil {
		err = errors.Join(err, r.finishRecording(context.WithoutCancel(ctx), s, telemetry.writer))
	}
	return err
}

// operate starts the application and the load, and runs the schedule.
func (r *run) operate(ctx context.Context, s *schedule, telemetry *receiver) (err error) {
	if err := telemetry.listen(s.sandbox.Path("run")); err != nil {
		return err
	}
	defer telemetry.stop()

	r.log.Printf("Starting %s. Its logs are in %s.", r.app.Name(), s.sandbox.Path("log"))
	r.log.Printf("To run a command in the sandbox: %q 'COMMAND'", s.sandbox.Path("lab/enter"))

	if err := s.sandbox.Start(ctx); err != nil {
		return err
	}
	if err := s.sandbox.Run(ctx, "start load"); err != nil {
		return fmt.Errorf("start the load: %w", err)
	}

	r.log.Printf("Warming up for %v, without telemetry.", s.warmUp)

	if _, err := s.observe(ctx, s.warmUp); err != nil {
		return err
	}
	if r.recordDir != "" {
		if telemetry.writer, err = recording.Create(r.recordDir); err != nil {
			return err
		}
	}

	telemetry.isEnabled.Store(true)

	if len(r.events) == 0 {
		r.log.Print("Sending telemetry until Ctrl-C.")
		<-ctx.Done()
		return flush(context.WithoutCancel(ctx), s.sandbox, telemetry)
	}

	total := s.baseline
	for _, e := range r.events {
		total += cmp.Or(e.Hold, s.hold) + s.recovery
	}

	r.log.Printf("Sending telemetry for %v, plus the time that the scripts take.", total)

	if err := s.runBaseline(ctx); err != nil {
		return err
	}

	for _, e := range r.events {
		if err := s.runEvent(ctx, e); err != nil {
			return fmt.Errorf("event %s: %w", e.Name, err)
		}
	}
	return flush(ctx, s.sandbox, telemetry)
}

// flush ends the telemetry, and fails if it is incomplete.
func flush(ctx context.Context, box *sandbox.Sandbox, telemetry *receiver) error {
	if err := box.CheckRunning(ctx); err != nil {
		return err
	}

	// The Collector empties its queue before it exits.
	if err := box.Run(ctx, "stop collector"); err != nil {
		return fmt.Errorf("stop the Collector: %w", err)
	}
	if !telemetry.hasReceived.Load() {
		return fmt.Errorf("the application has sent no telemetry; see the logs in %s", box.Path("log"))
	}
	return checkNothingDropped(box)
}

// checkNothingDropped fails if the Collector has dropped telemetry, or k6 has dropped operations.
func checkNothingDropped(box *sandbox.Sandbox) error {
	dropped := regexp.MustCompile(`(Exporting failed\. (Dropping|Rejecting)|Insufficient VUs).*`)

	for _, name := range []string{"collector.log", "load.log"} {
		text, err := os.ReadFile(box.Path("log/" + name))
		if err != nil {
			return err
		}
		if line := dropped.Find(text); line != nil {
			return fmt.Errorf("the run is incomplete: %s: %.500s", name, line)
		}
	}
	return nil
}

func (r *run) finishRecording(ctx context.Context, s *schedule, writer *recording.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, compressTimeout)
	defer cancel()

	r.log.Print("Compressing the recording, which can take minutes.")

	inventory, err := writer.Close()
	zstd := s.sandbox.ToolPath("zstd")

	err = errors.Join(err,
		writeJSON(filepath.Join(r.recordDir, "faults.json"), s.labels),
		writeJSON(filepath.Join(r.recordDir, "inventory.json"), inventory),
		compress(ctx, zstd, s.sandbox.Path("log/"+loadFile), "-o", filepath.Join(r.recordDir, loadFile+".zst")),
		compress(ctx, zstd, "--rm", filepath.Join(r.recordDir, recording.TelemetryFile)))
	if err != nil {
		return fmt.Errorf("write the recording: %w", err)
	}

	r.log.Printf("Wrote %s.", r.recordDir)
	return nil
}

// compress runs zstd at a low priority, because another application may still be recording. The window of
// 32 MiB is the largest that all versions of Triflow read.
func compress(ctx context.Context, zstd string, args ...string) error {
	args = append([]string{"-n", "19", zstd, "--quiet", "--single-thread", "-19", "--long=25"}, args...)

	if output, err := exec.CommandContext(ctx, "nice", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("zstd: %w: %s", err, output)
	}
	return nil
}

func writeJSON(path string, value any) error {
	text, err := json.MarshalIndent(value, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

func makeEmptyDir(dir string) error {
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		return fmt.Errorf("%s is not empty", dir)
	}
	return os.MkdirAll(dir, 0o755)
}
