//go:build linux

// Package sandbox installs and runs a lab application in its own Linux namespaces, without root.
//
// The application has the same paths, addresses and ports on every machine. supervisord is the first
// process of the PID namespace, so the kernel ends all other processes with it. A sandbox is not a
// security boundary: its processes can use the files of the user.
package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/lab/internal/app"
)

// scriptTimeout limits each script. Installations and migrations take the longest.
const scriptTimeout = 30 * time.Minute

// Config has the absolute paths of a lab.
type Config struct {
	// RuntimeDir is test/lab/runtime.
	RuntimeDir string
	// BinDir has the Collector, Toxiproxy and the exporters.
	BinDir string
	// CacheDir receives the installed packages, and the data and logs of the latest run.
	CacheDir string
	// Output receives the output of scripts.
	Output io.Writer
}

// Sandbox holds one application. It is not safe for concurrent use.
type Sandbox struct {
	Config
	app  *app.App
	lock *os.File
	// supervisor is nil while the namespaces do not exist.
	supervisor *program.Program
}

// Open installs and seeds the application unless that is cached, and starts none of its processes.
// It fails if the application is open elsewhere. The caller must call Close.
func Open(ctx context.Context, cfg Config, a *app.App) (*Sandbox, error) {
	if err := errors.Join(CheckPrerequisites(ctx, a), checkSyntax(ctx, a.Events)); err != nil {
		return nil, err
	}

	s := &Sandbox{Config: cfg, app: a}

	lock, err := tryLock(s.cachePath("lock"))
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("%s is already running in another lab", a.Name())
	}
	if err != nil {
		return nil, err
	}

	s.lock = lock

	for _, step := range []func(context.Context) error{s.writeFiles, s.installTools, s.installApp, s.seed, s.boot} {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	return s, nil
}

// Path returns the path on the machine of /srv/name in the sandbox.
func (s *Sandbox) Path(name string) string { return filepath.Join(s.cachePath("srv"), name) }

// ToolPath returns the path on the machine of a program in toolPackages.
func (s *Sandbox) ToolPath(name string) string { return filepath.Join(s.toolsDir(), "bin", name) }

func (s *Sandbox) toolsDir() string { return filepath.Join(s.CacheDir, "tools") }

func (s *Sandbox) cachePath(name string) string {
	return filepath.Join(s.CacheDir, "apps", s.app.Name(), name)
}

// Start starts the processes that are not manual, in order, and waits until each is ready.
func (s *Sandbox) Start(ctx context.Context) error {
	for _, p := range s.app.AllProcesses() {
		if p.Manual {
			continue
		}
		if err := s.Run(ctx, "start "+p.Name); err != nil {
			return fmt.Errorf("start %s: %w", p.Name, err)
		}
	}
	return nil
}

// CheckRunning returns an error if a process that Start has started, or the load, has ended.
func (s *Sandbox) CheckRunning(ctx context.Context) error {
	names := []string{"load"}

	for _, p := range s.app.AllProcesses() {
		if !p.Manual {
			names = append(names, p.Name)
		}
	}

	if err := s.Run(ctx, "require_running "+strings.Join(names, " ")); err != nil {
		return fmt.Errorf("check that all processes run: %w", err)
	}
	return nil
}

// Run runs a Bash script with the functions of runtime/actions.sh. It stops at the first failing command.
func (s *Sandbox) Run(ctx context.Context, script string) error {
	ctx, cancel := context.WithTimeout(ctx, scriptTimeout)
	defer cancel()

	cmd := exec.CommandContext(ctx, s.Path("lab/enter"), script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return s.supervisor.Kill() }
	return s.wait(ctx, cmd)
}

func (s *Sandbox) wait(ctx context.Context, cmd *exec.Cmd) error {
	cmd.Stdout = s.Output
	cmd.Stderr = s.Output

	err := cmd.Run()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// Close kills all processes and waits for them. It deletes their data, and keeps their logs.
func (s *Sandbox) Close() error {
	return errors.Join(s.shutDown(), removeAll(s.Path("data")), removeAll(s.Path("tmp")), s.lock.Close())
}

// boot creates the namespaces, with supervisord and Toxiproxy.
func (s *Sandbox) boot(ctx context.Context) (err error) {
	cmd := s.initCommand(context.WithoutCancel(ctx), "supervise")
	cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC

	if s.supervisor, err = program.StartCommand(cmd); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, scriptTimeout)
	defer cancel()

	if _, err := s.supervisor.Match(ctx, supervisorReady); err != nil {
		return fmt.Errorf("start supervisord: %w", err)
	}
	if err := os.WriteFile(s.Path("run/pid"), []byte(strconv.Itoa(s.supervisor.PID())), 0o644); err != nil {
		return err
	}
	return s.Run(ctx, "start toxiproxy")
}

func (s *Sandbox) shutDown() error {
	if s.supervisor == nil {
		return nil
	}

	err := s.supervisor.Kill()
	s.supervisor = nil
	return errors.Join(err, os.RemoveAll(s.Path("run/pid")))
}

// initCommand prepares runtime/init as the first process of new namespaces.
func (s *Sandbox) initCommand(ctx context.Context, args ...string) *exec.Cmd {
	dirs := []string{s.Path(""), s.BinDir, s.toolsDir(), s.cachePath("opt")}

	cmd := exec.CommandContext(ctx, filepath.Join(s.RuntimeDir, "init"), append(dirs, args...)...)
	cmd.SysProcAttr = newNamespaces()
	return cmd
}

func newNamespaces() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
		Setpgid:     true,
	}
}

// tryLock locks a file until it is closed. It returns syscall.EWOULDBLOCK if the file is locked.
func tryLock(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}

	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
