package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/internal/testing/testenv"
)

const (
	startTimeout = 3 * time.Minute
	stopTimeout  = 30 * time.Second
)

// Process is a command that can be started repeatedly. It is not safe for concurrent use.
type Process struct {
	Name, Service string
	// Index is the position among the instances of Service.
	Index int
	IP    string
	// Dir is the data directory. The output is appended to Dir.log, and the PID is in Dir.pid.
	Dir  string
	Args []string
	// URL is the client endpoint of a store, of ingestion (OTLP/HTTP) or of the gateway.
	URL string
	// AdminURL and RPCAddress are set for Triflow services. The gateway has no RPCAddress.
	AdminURL, RPCAddress string

	readyURL string // returns 200 once the process is ready; may be empty
	cmd      *exec.Cmd
	exited   chan struct{}
	err      error // result of Wait; valid once exited is closed
}

// Start starts the process, which must not be running. The caller must call Stop or Kill.
func (p *Process) Start() error {
	output, err := os.OpenFile(p.Dir+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer output.Close()

	cmd := exec.CommandContext(context.Background(), p.Args[0], p.Args[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = output, output, cmp.Or(testenv.ExitWithParent(), new(syscall.SysProcAttr))
	// Linux can divide CPU time by session, so that a busy process does not delay the heartbeats of others.
	cmd.SysProcAttr.Setsid = true
	started, exited := make(chan error), make(chan struct{})
	go func() {
		defer close(exited)
		runtime.LockOSThread() // the process is killed if the thread that started it exits
		defer runtime.UnlockOSThread()

		err := cmd.Start()
		if started <- err; err == nil {
			p.err = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}

	p.cmd, p.exited = cmd, exited
	return os.WriteFile(p.Dir+".pid", fmt.Appendln(nil, cmd.Process.Pid), 0o600)
}

// PID returns the ID of the process. Start must have succeeded.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Exited returns a channel that is closed when the process has exited. Start must have succeeded.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Running reports whether the process was started and has not exited.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return p.exited != nil
	}
}

// Signal sends a signal to a running process.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Stop interrupts the process, and kills it if it has not exited after 30 s. It returns an error
// unless the last run, if any, ended with exit code 0.
func (p *Process) Stop() error {
	if p.Running() {
		_ = p.Signal(os.Interrupt) // fails only if the process has just exited
		select {
		case <-p.exited:
		case <-time.After(stopTimeout):
			p.Kill()
		}
	}
	if p.err != nil {
		return fmt.Errorf("%s exited: %w", p.Name, p.err)
	}
	return nil
}

// Kill sends SIGKILL if the process is running, and waits for it to exit.
func (p *Process) Kill() {
	if p.Running() {
		_ = p.Signal(os.Kill) // fails only if the process has just exited
		<-p.exited
	}
}

// WaitReady waits up to three minutes for the process to report that it is ready. Unlike the other
// methods, it may be called concurrently.
func (p *Process) WaitReady(ctx context.Context, client *http.Client) error {
	if p.readyURL == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.readyURL, nil)
	if err != nil {
		return err
	}

	for range ctxtime.TicksFromNow(ctx, 200*time.Millisecond) {
		var response *http.Response
		if response, err = client.Do(request); err != nil {
			continue
		}

		_ = response.Body.Close()
		if response.StatusCode == http.StatusOK {
			return nil
		}
	}
	return fmt.Errorf("%s is not ready; see %s.log: %w", p.Name, p.Dir, errors.Join(ctx.Err(), err))
}
