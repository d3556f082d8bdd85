// Package replay passes telemetry to Triflow on a virtual clock, and compares the results of checks
// with a golden file. Reports, recordings and scenarios all use it.
//
// Each input gets its own process of a binary that was built with the tag virtualclock. The clock
// of that binary advances only while all its goroutines wait, so a replay takes only its CPU time.
package replay

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// processTimeout limits the real time of one process.
const processTimeout = 20 * time.Minute

// Runner starts processes of one binary. It is safe for concurrent use.
type Runner struct {
	// Binary is the path of a build with the tag virtualclock. Diagnose also accepts an ordinary build.
	Binary string
	// NoAnalysis keeps the servers from looking for incidents.
	NoAnalysis bool
}

// Diagnose returns the output of "triflow diagnose -o json" with further arguments. An error includes
// the standard error of the process.
func (r Runner) Diagnose(ctx context.Context, args ...string) ([]byte, error) {
	p, err := r.newProcess(ctx, append([]string{"diagnose", "-o", "json"}, args...)...)
	if err != nil {
		return nil, err
	}
	defer p.release()

	output, err := p.cmd.Output()
	return output, p.explain(err)
}

// DiagnoseData is like Diagnose for a file with the given contents.
func (r Runner) DiagnoseData(ctx context.Context, data []byte, args ...string) ([]byte, error) {
	file, err := os.CreateTemp("", "triflow-input-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(file.Name())

	_, err = file.Write(data)
	if err := cmp.Or(err, file.Close()); err != nil {
		return nil, err
	}
	return r.Diagnose(ctx, append([]string{file.Name()}, args...)...)
}

// Each calls run with the indexes 0 to n-1, as many at once as keep the cores busy. It stops at the
// first error, and returns that error.
func Each(ctx context.Context, n int, run func(ctx context.Context, index int) error) error {
	// A process also waits for its disk.
	const processesPerCore = 2

	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(processesPerCore * runtime.GOMAXPROCS(0))

	for i := 0; i < n && groupCtx.Err() == nil; i++ {
		group.Go(func() error { return run(groupCtx, i) })
	}

	err := group.Wait()
	return cmp.Or(ctx.Err(), err)
}

// process is a command with a time limit and its own temporary directory.
type process struct {
	cmd    *exec.Cmd
	stderr bytes.Buffer
	dir    string
	kill   context.CancelFunc
}

// newProcess returns a process that has not started. The caller must call release.
func (r Runner) newProcess(ctx context.Context, args ...string) (*process, error) {
	dir, err := os.MkdirTemp("", "triflow-replay-")
	if err != nil {
		return nil, err
	}

	p := &process{dir: dir}
	ctx, p.kill = context.WithTimeout(ctx, processTimeout)
	p.cmd = exec.CommandContext(ctx, r.Binary, args...)
	p.cmd.Stderr = &p.stderr

	for _, variable := range os.Environ() {
		if isSetting := strings.HasPrefix(variable, "TRIFLOW_"); !isSetting {
			p.cmd.Env = append(p.cmd.Env, variable)
		}
	}

	// The sizes of caches follow the memory limit, so the limit is the same on every machine.
	p.cmd.Env = append(p.cmd.Env, "TMPDIR="+dir, "GOMAXPROCS=1", "GOGC=400", "GOMEMLIMIT=4GiB")
	return p, nil
}

func (p *process) release() {
	p.kill()
	_ = os.RemoveAll(p.dir) // the system removes what remains
}

// explain adds the standard error of a process that has ended to err, unless err is nil.
func (p *process) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w: %s", p.cmd, err, bytes.TrimSpace(p.stderr.Bytes()))
}
