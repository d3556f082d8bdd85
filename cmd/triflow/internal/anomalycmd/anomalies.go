// Package anomalycmd implements the anomalies, detect and localize commands.
package anomalycmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/anomaly/localize"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/anomaly/v1/anomalyv1connect"
)

// Anomalies lists anomalies or shows one.
type Anomalies struct {
	cli.ClientFlags
	cli.OutputFlags
	ID      string `arg:"" optional:"" help:"Show this anomaly with its examples, contributing metrics and affected attributes."`
	Service string `help:"Include only the anomalies of the service with this name or ID, and of its calls."`
	Active  bool   `help:"Include only ongoing anomalies."`
}

// Run prints one anomaly, or one table per entity with the latest anomaly first.
func (c Anomalies) Run(ctx context.Context, out io.Writer) error {
	client := anomalyv1connect.NewAnomalyServiceClient(c.Client(), c.Server)
	if c.ID != "" {
		return c.show(ctx, client, out)
	}
	req := &anomalyv1.ListAnomaliesRequest{Service: c.Service, Active: c.Active, PageSize: 1000}
	all, byEntity := new(anomalyv1.ListAnomaliesResponse), map[string][]*anomalyv1.Anomaly{}
	for {
		resp, err := client.ListAnomalies(ctx, connect.NewRequest(req))
		if err != nil {
			return fmt.Errorf("list anomalies: %w", err)
		}
		for _, a := range resp.Msg.GetAnomalies() {
			entity := anomalyEntity(a)
			all.Anomalies, byEntity[entity] = append(all.Anomalies, a), append(byEntity[entity], a)
		}
		if req.PageToken = resp.Msg.GetNextPageToken(); req.GetPageToken() == "" {
			break
		}
	}
	if c.JSON() {
		return c.Write(out, all, "")
	}
	return printAnomalies(out, byEntity)
}

func printAnomalies(out io.Writer, byEntity map[string][]*anomalyv1.Anomaly) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if len(byEntity) == 0 {
		fmt.Fprintln(w, "No anomalies.")
	}
	for _, entity := range slices.Sorted(maps.Keys(byEntity)) {
		fmt.Fprintf(w, "%s\n  ID\tSTART\tDURATION\tKIND\tVALUE\tEXPECTED\tSCORE\tSERIES\n", entity)
		for _, a := range byEntity[entity] {
			name := a.GetSeries().GetName()
			fmt.Fprintf(w, "  %s\t%s\t%s\t%s\t%s\t%s\t%.1f\t%s\n", a.GetId(), a.GetStartTime().AsTime().Format(time.RFC3339),
				anomalyDuration(a), anomalyKind(a), cli.FormatMeasurement(name, a.GetUnit(), a.GetValue()),
				cli.FormatMeasurement(name, a.GetUnit(), a.GetExpected()), a.GetScore(), formatSeries(a.GetSeries()))
		}
	}
	return w.Flush()
}

func (c Anomalies) show(ctx context.Context, client anomalyv1connect.AnomalyServiceClient, out io.Writer) error {
	found, err := client.GetAnomaly(ctx, connect.NewRequest(&anomalyv1.GetAnomalyRequest{Id: c.ID}))
	if err != nil {
		return fmt.Errorf("get anomaly: %w", err)
	}
	if c.JSON() {
		return c.Write(out, found.Msg, "")
	}
	if err := printAnomaly(out, found.Msg.GetAnomaly()); err != nil {
		return err
	}
	localized, err := client.LocalizeAnomaly(ctx, connect.NewRequest(&anomalyv1.LocalizeAnomalyRequest{Id: c.ID}))
	if err != nil {
		return fmt.Errorf("localize anomaly: %w", err)
	}
	return printBreakdowns(out, localized.Msg)
}

func printAnomaly(out io.Writer, a *anomalyv1.Anomaly) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	field := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "%s:\t%s\n", name, value)
		}
	}
	change := func(s *anomalyv1.Series, unit string, value, expected float64) string {
		return cli.FormatMeasurement(s.GetName(), unit, value) + ", expected " + cli.FormatMeasurement(s.GetName(), unit, expected)
	}
	field("Entity", anomalyEntity(a))
	field("Series", formatSeries(a.GetSeries()))
	field("Kind", anomalyKind(a))
	field("Description", a.GetDescription())
	field("Start", a.GetStartTime().AsTime().Format(time.RFC3339))
	field("Duration", anomalyDuration(a))
	field("Value", change(a.GetSeries(), a.GetUnit(), a.GetValue(), a.GetExpected()))
	field("Score", fmt.Sprintf("%.1f, confidence %.0f%%", a.GetScore(), 100*a.GetConfidence()))
	field("Example record", strings.Join(strings.Fields(a.GetLogTemplate().GetExample()), " "))
	for _, c := range a.GetContributions() {
		field("Contribution", fmt.Sprintf("%.0f%% %s: %s", 100*c.GetShare(), formatSeries(c.GetSeries()),
			change(c.GetSeries(), c.GetUnit(), c.GetValue(), c.GetExpected())))
	}
	return w.Flush()
}

func printBreakdowns(out io.Writer, l *anomalyv1.LocalizeAnomalyResponse) error {
	if reason := l.GetUnavailableReason(); reason != "" {
		fmt.Fprintf(out, "\nNo localization: %s.\n", reason)
	}
	format := func(v float64) string { return cli.FormatMeasurement(l.GetMeasure(), l.GetUnit(), v) }
	for _, b := range l.GetBreakdowns() {
		fmt.Fprintf(out, "\nLocalization: %s by %s\n", l.GetMeasure(), strings.Join(b.GetAttributes(), ", "))
		if err := printLocalization(out, breakdownResult(b), format); err != nil {
			return err
		}
	}
	return nil
}

func breakdownResult(b *anomalyv1.Breakdown) localize.Result {
	r := localize.Result{Actual: b.GetValue(), Expected: b.GetExpected()}
	if b.GetOutcome() == anomalyv1.LocalizationOutcome_LOCALIZATION_OUTCOME_UNIFORM {
		r.Outcome = localize.Uniform
	}
	for _, c := range b.GetCauses() {
		cause := localize.Cause{Attributes: c.GetAttributes(), Actual: c.GetValue(), Expected: c.GetExpected(), Share: c.GetShare(), Confidence: c.GetConfidence()}
		for _, tie := range c.GetTies() {
			cause.Ties = append(cause.Ties, tie.GetAttributes())
		}
		r.Outcome, r.Causes = localize.Localized, append(r.Causes, cause)
	}
	return r
}

func anomalyKind(a *anomalyv1.Anomaly) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(a.GetKind().String(), "ANOMALY_KIND_"), "_", " "))
}

func anomalyDuration(a *anomalyv1.Anomaly) string {
	if a.GetEndTime() == nil {
		return "ongoing"
	}
	return a.GetEndTime().AsTime().Sub(a.GetStartTime().AsTime()).Round(time.Second).String()
}

// anomalyEntity returns the service of an anomaly, followed by its other entities.
func anomalyEntity(a *anomalyv1.Anomaly) string {
	text, e := a.GetServiceId(), a.GetEntities()
	for _, part := range [][2]string{{"instance", e.GetInstance()}, {"pod", e.GetPod()}, {"workload", e.GetWorkload()}, {"host", e.GetHost()}} {
		if part[1] != "" && (part[0] != "instance" || part[1] != e.GetPod()) {
			text += " " + part[0] + "=" + part[1]
		}
	}
	return text
}

// formatSeries returns the name of a series and the labels that anomalyEntity does not show.
func formatSeries(s *anomalyv1.Series) string {
	labels := maps.Clone(s.GetLabels())
	if strings.HasPrefix(s.GetName(), "edge.") {
		return s.GetName() + " from " + cmp.Or(labels["client_id"], labels["client"])
	}
	entities := []string{"service", "service_id", "resource_id", "service.instance.id", "host.name", "k8s.node.name", "k8s.pod.name"}
	maps.DeleteFunc(labels, func(name, _ string) bool { return slices.Contains(entities, name) })
	if len(labels) == 0 {
		return s.GetName()
	}
	return s.GetName() + " (" + formatCombination(labels) + ")"
}
