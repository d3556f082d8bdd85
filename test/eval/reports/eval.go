package reports

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/test/eval/rca/replay"
)

// The directories of the reports, relative to the module test.
const (
	// FixedDir holds the reports that must pass. They are regression tests.
	FixedDir = "eval/reports/testdata/fixed"
	// openDir holds the reports that Triflow is known to get wrong.
	openDir = "eval/reports/testdata/open"
)

const (
	// concurrentReports is higher than the number of cores because a report mostly waits.
	concurrentReports = 6
	// answerTimeout is how long the checks of a report may take to hold.
	answerTimeout = 45 * time.Second
	reportTimeout = 8 * time.Minute
)

const section = `## Reports

Each report is a small input with a known right answer, sent to a new process. %d of %d are right:
%d of the %d that are regression tests, and %d of the %d that are known to be hard.
`

// Run checks the reports of this repository, each against its own process, and returns a Markdown
// section that lists the wrong answers.
func Run(ctx context.Context, binary string) (markdown string, err error) {
	fixed, err := runDir(ctx, binary, FixedDir)
	if err != nil {
		return "", err
	}

	open, err := runDir(ctx, binary, openDir)
	if err != nil {
		return "", err
	}

	var out strings.Builder
	fmt.Fprintf(&out, section, fixed.right()+open.right(), fixed.total+open.total, fixed.right(), fixed.total, open.right(), open.total)
	if len(fixed.wrong) > 0 {
		fmt.Fprintf(&out, "\nRegressions: %s.\n", strings.Join(fixed.wrong, ", "))
	}
	if len(open.wrong) > 0 {
		fmt.Fprintf(&out, "\nKnown wrong answers: %s.\n", strings.Join(open.wrong, ", "))
	}
	return out.String(), nil
}

type result struct {
	total int
	wrong []string // names
}

func (r result) right() int { return r.total - len(r.wrong) }

// runDir checks the reports in dir and prints their failed checks.
func runDir(ctx context.Context, binary, dir string) (result, error) {
	reports, err := Load(dir)
	if err != nil {
		return result{}, err
	}
	fmt.Fprintf(os.Stderr, "  %s: %d reports\n", dir, len(reports))

	errs := make([]error, len(reports))
	var group errgroup.Group
	group.SetLimit(concurrentReports)

	for i, r := range reports {
		group.Go(func() error {
			errs[i] = r.checkWithNewServer(ctx, binary)
			return nil
		})
	}

	_ = group.Wait() // the errors are in errs

	res := result{total: len(reports)}
	for i, r := range reports {
		switch {
		case errors.Is(errs[i], ErrWrongAnswer):
			fmt.Fprintf(os.Stderr, "    %s: %s\n", r.Name, strings.ReplaceAll(errs[i].Error(), "\n", "; "))
			res.wrong = append(res.wrong, r.Name)
		case errs[i] != nil:
			return result{}, fmt.Errorf("%s: %w", r.Name, errs[i])
		}
	}
	return res, nil
}

func (r Report) checkWithNewServer(ctx context.Context, binary string) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()

	server, err := replay.Start(ctx, binary)
	if err != nil {
		return err
	}

	checkErr := r.Check(ctx, Target{Gateway: server.GatewayURL, OTLPHTTP: server.OTLPURL}, answerTimeout)
	if err := server.Stop(); err != nil {
		return err
	}
	return checkErr
}
