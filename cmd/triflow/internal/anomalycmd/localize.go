package anomalycmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/anomaly/localize"
)

// Localize finds the attribute combinations that account for a change.
type Localize struct {
	File string `arg:"" help:"CSV file, or - for standard input. Columns: the attributes, actual, expected and, for a ratio, actual_denominator and expected_denominator."`
}

// Run prints one row per cause.
func (c Localize) Run(out io.Writer) error {
	return cli.ReadFileOrStdin(c.File, func(in io.Reader) error {
		table, err := readLeaves(in)
		if err != nil {
			return err
		}
		result, err := localize.Find(table)
		if err != nil {
			return err
		}
		return printLocalization(out, result, func(v float64) string { return fmt.Sprintf("%.6g", v) })
	})
}

func printLocalization(out io.Writer, r localize.Result, format func(float64) string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "Overall: %s, expected %s.\n", format(r.Actual), format(r.Expected))
	switch r.Outcome {
	case localize.Inconclusive:
		fmt.Fprintln(w, "Inconclusive: no attribute combination accounts for the change with enough evidence.")
	case localize.Uniform:
		fmt.Fprintln(w, "The change affects all attribute combinations similarly.")
	case localize.Localized:
		fmt.Fprintln(w, "ACTUAL\tEXPECTED\tSHARE\tCONFIDENCE\tATTRIBUTES")
	}
	for _, c := range r.Causes {
		fmt.Fprintf(w, "%s\t%s\t%.0f%%\t%.0f%%\t%s\n", format(c.Actual), format(c.Expected), 100*c.Share, 100*c.Confidence, formatCombination(c.Attributes))
		for _, tie := range c.Ties {
			fmt.Fprintf(w, "\t\t\t\ttied with %s\n", formatCombination(tie))
		}
	}
	return w.Flush()
}

func formatCombination(attributes map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		pairs = append(pairs, name+"="+attributes[name])
	}
	return strings.Join(pairs, ", ")
}
