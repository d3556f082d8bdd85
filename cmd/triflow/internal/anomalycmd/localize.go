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
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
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
		return printLocalization(out, result.Breakdown(table.Attributes), func(v float64) string { return fmt.Sprintf("%.6g", v) })
	})
}

func printLocalization(out io.Writer, b *anomalyv1.Breakdown, format func(float64) string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "Overall: %s, expected %s.\n", format(b.GetValue()), format(b.GetExpected()))

	switch b.GetOutcome() {
	case anomalyv1.LocalizationOutcome_LOCALIZATION_OUTCOME_INCONCLUSIVE:
		fmt.Fprintln(w, "Inconclusive: no attribute combination accounts for the change with enough evidence.")
	case anomalyv1.LocalizationOutcome_LOCALIZATION_OUTCOME_UNIFORM:
		fmt.Fprintln(w, "The change affects all attribute combinations similarly.")
	case anomalyv1.LocalizationOutcome_LOCALIZATION_OUTCOME_LOCALIZED:
		fmt.Fprintln(w, "ACTUAL\tEXPECTED\tSHARE\tCONFIDENCE\tATTRIBUTES")
	}

	for _, c := range b.GetCauses() {
		fmt.Fprintf(w, "%s\t%s\t%.0f%%\t%.0f%%\t%s\n",
			format(c.GetValue()), format(c.GetExpected()), 100*c.GetShare(), 100*c.GetConfidence(), formatCombination(c.GetAttributes()))

		for _, tie := range c.GetTies() {
			fmt.Fprintf(w, "\t\t\t\ttied with %s\n", formatCombination(tie.GetAttributes()))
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
