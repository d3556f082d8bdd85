package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/logfile"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/services/logs"
)

const (
	// parseBatchRecords is the number of records after which evicted templates are released.
	parseBatchRecords = 1000
	// parseProgressRecords is the number of records between two progress messages.
	parseProgressRecords = 250_000
)

// logsParseCmd mines templates from files.
type logsParseCmd struct {
	Files []string `arg:"" help:"UTF-8 log files, or - for standard input. Indented lines and stack traces belong to the preceding record."`
}

// Run writes the templates to standard output and progress to standard error.
func (c logsParseCmd) Run(ctx context.Context, k *kong.Context) error {
	cfg := settings.Defaults[logs.Config]()
	miner := drain.New("", drain.Limits{Templates: cfg.MaxTemplates, Tokens: cfg.MaxTokens})
	records := 0
	for _, path := range c.Files {
		add := func(line int, text string) error {
			miner.Add(drain.Line{Text: text})
			if records++; records%parseBatchRecords == 0 {
				miner.Changed()
			}
			if records%parseProgressRecords == 0 {
				fmt.Fprintf(k.Stderr, "Processed %d records, up to line %d of %s.\n", records, line, path)
			}
			return ctx.Err()
		}
		if err := readFileOrStdin(path, func(in io.Reader) error { return logfile.Read(in, add) }); err != nil {
			return err
		}
	}
	return printMinedTemplates(k.Stdout, miner)
}

func printMinedTemplates(out io.Writer, miner *drain.Miner) error {
	templates := slices.SortedFunc(miner.All, func(a, b *drain.Template) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Text(), b.Text()))
	})
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "COUNT\tTEMPLATE")
	for _, t := range templates {
		fmt.Fprintf(w, "%d\t%s\n", t.Count, t.Text())
	}
	return w.Flush()
}
