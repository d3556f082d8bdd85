package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/anomaly/v1/anomalyv1connect"
)

// anomaliesCmd lists anomalies.
type anomaliesCmd struct {
	clientFlags
	Service string `help:"Include only the anomalies of the service with this name or ID, and of its calls."`
	Active  bool   `help:"Include only ongoing anomalies."`
}

// Run prints one row per anomaly, latest first.
func (c anomaliesCmd) Run(ctx context.Context, out io.Writer) error {
	client := anomalyv1connect.NewAnomalyServiceClient(c.client(), c.Server)
	req := &anomalyv1.ListAnomaliesRequest{Service: c.Service, Active: c.Active, PageSize: 1000}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "START\tDURATION\tSERIES\tVALUE\tEXPECTED\tSCORE\tENTITY")
	for {
		resp, err := client.ListAnomalies(ctx, connect.NewRequest(req))
		if err != nil {
			return fmt.Errorf("list anomalies: %w", err)
		}
		for _, a := range resp.Msg.GetAnomalies() {
			start, duration := a.GetStartTime().AsTime(), "ongoing"
			if a.GetEndTime() != nil {
				duration = a.GetEndTime().AsTime().Sub(start).Round(time.Second).String()
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%.4g\t%.4g\t%.1f\t%s\n", start.Format(time.RFC3339), duration,
				a.GetSeries().GetName(), a.GetValue(), a.GetExpected(), a.GetScore(), anomalyEntity(a))
		}
		if req.PageToken = resp.Msg.GetNextPageToken(); req.GetPageToken() == "" {
			return w.Flush()
		}
	}
}

// anomalyEntity returns the service or edge of an anomaly, followed by its other entities.
func anomalyEntity(a *anomalyv1.Anomaly) string {
	text, e := a.GetServiceId(), a.GetEntities()
	if labels := a.GetSeries().GetLabels(); strings.HasPrefix(a.GetSeries().GetName(), "edge.") {
		text = cmp.Or(labels["client_id"], labels["client"]) + " -> " + text
	}
	for _, part := range [][2]string{{"instance", e.GetInstance()}, {"pod", e.GetPod()}, {"workload", e.GetWorkload()}, {"host", e.GetHost()}} {
		if part[1] != "" {
			text += " " + part[0] + "=" + part[1]
		}
	}
	return text
}
