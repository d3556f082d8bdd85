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
	"time"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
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
	all, err := cli.AllPages(ctx, "anomalies", client.ListAnomalies, req, &req.PageToken)
	if err != nil {
		return err
	}

	text := formatAnomalies(all.GetAnomalies())
	if text == "" {
		text = "No anomalies.\n"
	}
	return c.Write(out, all, text)
}

func formatAnomalies(anomalies []*anomalyv1.Anomaly) (text string) {
	byEntity := make(map[string]cli.Table)
	for _, a := range anomalies {
		entity, name := anomalyEntity(a), a.GetSeries().GetName()
		byEntity[entity] = append(byEntity[entity], []string{
			a.GetId(), incidentreport.FormatTime(a.GetStartTime()), anomalyDuration(a), anomalyKind(a), cli.FormatMeasurement(name, a.GetUnit(), a.GetValue()),
			cli.FormatMeasurement(name, a.GetUnit(), a.GetExpected()), fmt.Sprintf("%.1f", a.GetScore()), formatSeries(a.GetSeries()),
		})
	}

	for _, entity := range slices.Sorted(maps.Keys(byEntity)) {
		text += cli.Section(entity, append(cli.Table{{"ID", "START", "DURATION", "KIND", "VALUE", "EXPECTED", "SCORE", "SERIES"}}, byEntity[entity]...))
	}
	return text
}

func (c Anomalies) show(ctx context.Context, client anomalyv1connect.AnomalyServiceClient, out io.Writer) error {
	found, err := client.GetAnomaly(ctx, connect.NewRequest(&anomalyv1.GetAnomalyRequest{Id: c.ID}))
	if err != nil {
		return fmt.Errorf("get anomaly: %w", err)
	}
	if err := c.Write(out, found.Msg, formatAnomaly(found.Msg.GetAnomaly())); err != nil || c.JSON() {
		return err
	}

	localized, err := client.LocalizeAnomaly(ctx, connect.NewRequest(&anomalyv1.LocalizeAnomalyRequest{Id: c.ID}))
	if err != nil {
		return fmt.Errorf("localize anomaly: %w", err)
	}
	return printBreakdowns(out, localized.Msg)
}

func formatAnomaly(a *anomalyv1.Anomaly) string {
	var t cli.Table
	change := func(s *anomalyv1.Series, unit string, value, expected float64) string {
		return cli.FormatMeasurement(s.GetName(), unit, value) + ", expected " + cli.FormatMeasurement(s.GetName(), unit, expected)
	}
	t.Field("Entity:", anomalyEntity(a))
	t.Field("Series:", formatSeries(a.GetSeries()))
	t.Field("Kind:", anomalyKind(a))
	t.Field("Description:", a.GetDescription())
	t.Field("Start:", a.GetStartTime().AsTime().Format(time.RFC3339))
	t.Field("Duration:", anomalyDuration(a))
	t.Field("Value:", change(a.GetSeries(), a.GetUnit(), a.GetValue(), a.GetExpected()))
	t.Field("Score:", fmt.Sprintf("%.1f, confidence %.0f%%", a.GetScore(), 100*a.GetConfidence()))
	t.Field("Example record:", strings.Join(strings.Fields(a.GetLogTemplate().GetExample()), " "))

	for _, c := range a.GetContributions() {
		t.Field("Contribution:", fmt.Sprintf("%.0f%% %s: %s", 100*c.GetShare(), formatSeries(c.GetSeries()),
			change(c.GetSeries(), c.GetUnit(), c.GetValue(), c.GetExpected())))
	}
	return t.Format("")
}

func printBreakdowns(out io.Writer, l *anomalyv1.LocalizeAnomalyResponse) error {
	if reason := l.GetUnavailableReason(); reason != "" {
		fmt.Fprintf(out, "\nNo localization: %s.\n", reason)
	}

	format := func(v float64) string { return cli.FormatMeasurement(l.GetMeasure(), l.GetUnit(), v) }
	for _, b := range l.GetBreakdowns() {
		fmt.Fprintf(out, "\nLocalization: %s by %s\n", l.GetMeasure(), strings.Join(b.GetAttributes(), ", "))
		if err := printLocalization(out, b, format); err != nil {
			return err
		}
	}
	return nil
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
	text, e := cli.ServiceLabel(a.GetServiceId()), a.GetEntities()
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
		client := cmp.Or(labels["client_id"], labels["client"])
		return s.GetName() + " from " + cli.ServiceLabel(client)
	}

	entities := []string{"service", "service_id", "resource_id", "service.instance.id", "host.name", "k8s.node.name", "k8s.pod.name"}
	maps.DeleteFunc(labels, func(name, _ string) bool { return slices.Contains(entities, name) })
	if len(labels) == 0 {
		return s.GetName()
	}
	return s.GetName() + " (" + formatCombination(labels) + ")"
}
