package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

// incidentsCmd prints incidents.
type incidentsCmd struct {
	clientFlags
	Service string `help:"List only the incidents that involve the service with this name or ID."`
	ID      string `arg:"" optional:"" help:"ID of an incident whose causes and evidence are shown."`
}

// Run prints all incidents, latest first, or the details of one.
func (c incidentsCmd) Run(ctx context.Context, out io.Writer) error {
	client := diagnosisv1connect.NewDiagnosisServiceClient(c.client(), c.Server)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tSTART\tEND\tTITLE\tSERVICES")
	if c.ID != "" {
		resp, err := client.GetIncident(ctx, connect.NewRequest(&diagnosisv1.GetIncidentRequest{Id: c.ID}))
		if err != nil {
			return fmt.Errorf("get incident: %w", err)
		}
		printIncident(w, resp.Msg.GetIncident())
		printCauses(w, resp.Msg.GetIncident().GetCauses())
		return w.Flush()
	}
	req := &diagnosisv1.ListIncidentsRequest{Service: c.Service}
	for {
		resp, err := client.ListIncidents(ctx, connect.NewRequest(req))
		if err != nil {
			return fmt.Errorf("list incidents: %w", err)
		}
		for _, i := range resp.Msg.GetIncidents() {
			printIncident(w, i)
		}
		if req.PageToken = resp.Msg.GetNextPageToken(); req.PageToken == "" {
			return w.Flush()
		}
	}
}

func printIncident(w io.Writer, i *diagnosisv1.Incident) {
	end := "ongoing"
	if i.GetEndTime() != nil {
		end = i.GetEndTime().AsTime().Format(time.RFC3339)
	}
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\n", i.GetId(), i.GetStartTime().AsTime().Format(time.RFC3339), end, i.GetTitle(), len(i.GetServiceIds()))
}

func printCauses(w io.Writer, causes []*diagnosisv1.Cause) {
	for n, c := range causes {
		fmt.Fprintf(w, "\nCause %d: %s (confidence %.0f %%)\n%s\n", n+1, c.GetServiceId(), 100*c.GetConfidence(), c.GetExplanation())
		for _, e := range c.GetEvidence() {
			fmt.Fprintf(w, "  - %s", e.GetStatement())
			if trace := e.GetTrace().GetTraceId(); trace != "" {
				fmt.Fprintf(w, " (trace %s)", trace)
			}
			fmt.Fprintln(w)
		}
	}
}
