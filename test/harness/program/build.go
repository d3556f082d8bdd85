package program

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Build creates the triflow binary at out from the module at root, embedding the web UI if it has
// been built. If TRIFLOW_TEST_BINARY holds the absolute path of a binary, Build symlinks to it
// instead. The Makefile sets it so that test packages do not each link their own copy.
func Build(ctx context.Context, root, out string) error {
	if prebuilt := os.Getenv("TRIFLOW_TEST_BINARY"); prebuilt != "" {
		return os.Symlink(prebuilt, out)
	}

	args := []string{"build", "-ldflags=-s -w", "-o", out}
	if HasWebUI(root) {
		args = append(args, "-tags", "web")
	}

	cmd := exec.CommandContext(ctx, "tools/static-go", append(args, "./cmd/triflow")...)
	cmd.Dir = root
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build triflow: %w\n%s", err, output)
	}
	return nil
}

// HasWebUI reports whether the web UI of the module at root has been built.
func HasWebUI(root string) bool {
	_, err := os.Stat(filepath.Join(root, "gateway/web/dist/index.html"))
	return err == nil
}

// RunTests is a helper for TestMain. It builds a temporary binary, stores its location in path, runs
// the tests and returns the exit code.
func RunTests(m interface{ Run() int }, root string, path *string) int {
	dir, err := os.MkdirTemp("", "triflow-test-")
	if err == nil {
		defer os.RemoveAll(dir)

		*path = filepath.Join(dir, "triflow")
		err = Build(context.Background(), root, *path)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
