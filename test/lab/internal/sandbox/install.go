//go:build linux

package sandbox

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/lab/internal/app"
)

// toolPackages are the conda-forge packages that all applications share.
const toolPackages = "k6=1.2.3 python=3.10 supervisor=4.3.0 zstd=1.5.7"

// CheckPrerequisites returns an error that names the programs or kernel features that the machine lacks.
func CheckPrerequisites(ctx context.Context, a *app.App) error {
	var missing []string

	for _, name := range append([]string{"bash", "curl", "ip", "micromamba", "mount", "nsenter", "pkill", "ss", "unshare"}, a.Requires...) {
		if _, err := exec.LookPath(name); err != nil {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("required programs are not in PATH: %s; see test/lab/README.md", strings.Join(missing, ", "))
	}

	if strings.HasPrefix(a.Dir, "/srv/") {
		return fmt.Errorf("%s is below /srv, which the sandbox hides; move it elsewhere", a.Dir)
	}

	probe := exec.CommandContext(ctx, "mount", "-t", "proc", "proc", "/proc")
	probe.SysProcAttr = newNamespaces()

	if output, err := probe.CombinedOutput(); err != nil {
		return fmt.Errorf("user namespaces are not available; see test/lab/README.md: %w: %s", err, output)
	}
	return nil
}

// checkSyntax finds mistakes that would otherwise end a run after most of an hour.
func checkSyntax(ctx context.Context, events []app.Event) error {
	for _, e := range events {
		for field, script := range map[string]string{"inject": e.Inject, "revert": e.Revert} {
			if output, err := exec.CommandContext(ctx, "bash", "-n", "-c", script).CombinedOutput(); err != nil {
				return fmt.Errorf("event %q: %s: %w: %s", e.Name, field, err, output)
			}
		}
	}
	return nil
}

func (s *Sandbox) installTools(ctx context.Context) error {
	lock, err := tryLock(s.toolsDir() + ".lock")
	for errors.Is(err, syscall.EWOULDBLOCK) && program.Sleep(ctx, time.Second) == nil {
		lock, err = tryLock(s.toolsDir() + ".lock")
	}
	if err != nil {
		return err
	}
	defer lock.Close()

	return cache(s.toolsDir(), toolPackages, func() error {
		return s.install(ctx, "the lab's tools", "conda_install /srv/tools "+toolPackages)
	})
}

func (s *Sandbox) installApp(ctx context.Context) error {
	script := s.app.Install
	if len(s.app.Packages) > 0 {
		script = "conda_install /srv/opt " + strings.Join(s.app.Packages, " ") + "\n" + script
	}

	key, err := fingerprint(script, s.Path("app/install"))
	if err != nil {
		return err
	}

	return cache(s.cachePath("opt"), key, func() error {
		// Other versions may need other data.
		if err := removeAll(s.cachePath("seed")); err != nil {
			return err
		}
		return s.install(ctx, s.app.Name(), script)
	})
}

// install runs a script with the network and the environment of the user.
func (s *Sandbox) install(ctx context.Context, subject, script string) error {
	ctx, cancel := context.WithTimeout(ctx, scriptTimeout)
	defer cancel()

	fmt.Fprintf(s.Output, "Installing %s, which can take several minutes.\n", subject)

	cmd := s.initCommand(ctx, "install", script)
	cmd.Env = append(os.Environ(), "SOURCE="+s.app.Dir)

	if err := s.wait(ctx, cmd); err != nil {
		return fmt.Errorf("install %s: %w", subject, err)
	}
	return nil
}

// seed gives /srv/data the contents that the seed script leaves there.
func (s *Sandbox) seed(ctx context.Context) error {
	key, err := fingerprint(s.app.Seed, s.Path("app/seed"))
	if err != nil {
		return err
	}
	if err := cache(s.cachePath("seed"), key, func() error { return s.runSeed(ctx) }); err != nil {
		return fmt.Errorf("seed: %w", err)
	}

	// The script may have left logs and changed settings.
	if err := s.writeFiles(ctx); err != nil {
		return err
	}
	return s.wait(ctx, exec.CommandContext(ctx, "cp", "-a", s.cachePath("seed/data"), s.Path("")))
}

func (s *Sandbox) runSeed(ctx context.Context) error {
	fmt.Fprintln(s.Output, "Creating the initial data.")

	if err := s.boot(ctx); err != nil {
		return err
	}
	if err := s.Run(ctx, s.app.Seed+"\nstop_all"); err != nil {
		return err
	}
	if err := s.shutDown(); err != nil {
		return err
	}
	return os.Rename(s.Path("data"), s.cachePath("seed/data"))
}

// cache empties dir and calls fill, unless fill has succeeded for the same key.
func cache(dir, key string, fill func() error) error {
	keyPath := filepath.Join(dir, ".key")
	if stored, err := os.ReadFile(keyPath); err == nil && string(stored) == key {
		return nil
	}

	if err := errors.Join(removeAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	if err := fill(); err != nil {
		return err
	}
	return os.WriteFile(keyPath, []byte(key), 0o644)
}

// fingerprint returns a hash of a script and of the files in dir, which need not exist.
func fingerprint(script, dir string) (string, error) {
	hash := sha256.New()
	fmt.Fprintf(hash, "%q", script)

	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		content, err := os.ReadFile(filepath.Join(dir, name))
		fmt.Fprintf(hash, "%q%q", name, content)
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return fmt.Sprintf("%x", hash.Sum(nil)), nil
}

// removeAll also removes directories that a fault has made read-only.
func removeAll(dir string) error {
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			_ = os.Chmod(path, 0o755) // RemoveAll reports what remains
		}
		return nil
	})
	return os.RemoveAll(dir)
}
