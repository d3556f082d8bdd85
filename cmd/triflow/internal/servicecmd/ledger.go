package servicecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/proto/gen/triflow/ingestion/v1/ingestionv1connect"
)

// Ledger prints item counts by signal and outcome.
type Ledger struct {
	cli.ClientFlags
	cli.OutputFlags
}

// Run prints the ledger.
func (c Ledger) Run(ctx context.Context, out io.Writer) error {
	client := ingestionv1connect.NewIngestionServiceClient(c.Client(), c.Server)
	resp, err := client.GetLedger(ctx, connect.NewRequest(new(ingestionv1.GetLedgerRequest)))
	if err != nil {
		return fmt.Errorf("get ledger: %w", err)
	}
	if c.JSON() {
		return errors.Join(c.Write(out, resp.Msg, ""), printLedger(io.Discard, resp.Msg))
	}
	return printLedger(out, resp.Msg)
}

// printLedger prints the available counts and returns an error if any are missing.
func printLedger(out io.Writer, ledger *ingestionv1.GetLedgerResponse) error {
	var errs []error
	for _, address := range ledger.GetCoverage().GetUnreachable() {
		errs = append(errs, fmt.Errorf("counts are incomplete: ingestion: %s is unreachable", address))
	}

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SIGNAL\tOUTCOME\tCOUNT")

	for _, s := range ledger.GetSignals() {
		printSignalLedger(w, s)
		if text := s.GetOutcomes().GetError(); text != "" {
			errs = append(errs, fmt.Errorf("counts are incomplete: %s", text))
		}
	}
	return errors.Join(append(errs, w.Flush())...)
}

func printSignalLedger(w io.Writer, s *ingestionv1.SignalLedger) {
	signal, o := incidentreport.EnumWord(s.GetSignal()), s.GetOutcomes()
	row := func(outcome string, n uint64) {
		if n > 0 {
			fmt.Fprintf(w, "%s\t%s\t%d\n", signal, outcome, n)
		}
	}
	reasons := func(outcome string, counts map[string]uint64) {
		for _, reason := range slices.Sorted(maps.Keys(counts)) {
			row(outcome+": "+reason, counts[reason])
		}
	}
	fmt.Fprintf(w, "%s\taccepted\t%d\n", signal, s.GetAccepted())

	for _, r := range s.GetRejected() {
		row("rejected: "+r.GetReason(), r.GetItems())
	}
	row("queued", s.GetBacklog())
	row("lost", s.GetLost())
	row("pending", o.GetPending())
	row("stored", o.GetStored())
	row("duplicate", o.GetDuplicates())
	reasons("discarded", o.GetDiscarded())
	reasons("not analyzed", o.GetUnanalyzed())
	reasons("discarded increments", o.GetDiscardedIncrements())
	reasons("derived points not analyzed", o.GetUnanalyzedDerivedPoints())
}
