package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/harness/program"
)

// triflow is a "triflow all" process listening on ephemeral ports.
type triflow struct {
	*program.Program
	otlp     string // address for OTLP over gRPC
	otlpHTTP string // base URL
	rest     string // base URL
	data     string
	binary   string
	args     []string
}

// bannerPattern extracts the REST and OTLP addresses from the startup banner.
const bannerPattern = `REST +(http://[^/]+)[\s\S]*OTLP +(\S+) over gRPC, (\S+) over HTTP`

// startTriflow starts the binary with an empty data directory under dir and waits until it is
// ready.
func startTriflow(ctx context.Context, binary, dir string, flags ...string) (*triflow, error) {
	args, err := ephemeralPortFlags(ctx, binary)
	if err != nil {
		return nil, err
	}

	data, err := os.MkdirTemp(dir, "triflow-bench-")
	if err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}

	t := &triflow{data: data, binary: binary, args: slices.Concat([]string{"all", "--data", data}, args, flags)}
	if err := t.launch(ctx); err != nil {
		return nil, errors.Join(err, os.RemoveAll(data))
	}
	return t, nil
}

// launch starts the process, which must not be running, and waits until it is ready.
func (t *triflow) launch(ctx context.Context) error {
	p, err := program.Start(t.binary, nil, t.args...)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, harness.ReadyTimeout)
	defer cancel()

	match, err := p.Match(ctx, regexp.MustCompile(bannerPattern))
	if err != nil {
		return errors.Join(err, p.Stop())
	}

	t.Program = p
	t.rest = match[0]
	t.otlp = match[1]
	t.otlpHTTP = match[2]
	return nil
}

// ephemeralPortFlags returns flags that move every listener to port 0. It takes their names from
// the help text, so that it works with binaries from other commits.
func ephemeralPortFlags(ctx context.Context, binary string) ([]string, error) {
	help, err := exec.CommandContext(ctx, binary, "all", "--help-all").Output()
	if err != nil { // older binaries list every flag in --help
		help, err = exec.CommandContext(ctx, binary, "all", "--help").Output()
	}
	if err != nil {
		return nil, fmt.Errorf("list flags of %s: %w", binary, err)
	}
	var flags []string
	for _, match := range regexp.MustCompile(`(--[\w-]+)="127\.0\.0\.1:\d+"`).FindAllStringSubmatch(string(help), -1) {
		flags = append(flags, match[1]+"=127.0.0.1:0")
	}
	return flags, nil
}

// stop stops the process and removes its data.
func (t *triflow) stop() error { return errors.Join(t.Stop(), os.RemoveAll(t.data)) }

// size returns the disk usage of a service in bytes.
func (t *triflow) size(service string) (int64, error) {
	return harness.DirSize(filepath.Join(t.data, service))
}
