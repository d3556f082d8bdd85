package mcpapi

import (
	"context"
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

type diffArguments struct {
	Start       string `json:"start,omitempty" jsonschema:"When the problem began, in RFC 3339 format or such as now-10m. Defaults to 5 minutes before the end."`
	End         string `json:"end,omitempty" jsonschema:"In the format of start, and at most 6 hours after it. Defaults to the end of the data."`
	Service     string `json:"service,omitempty" jsonschema:"Selects this service and its dependencies."`
	Route       string `json:"route,omitempty" jsonschema:"Selects the requests with this route or span name, and the operations that they call."`
	Environment string `json:"environment,omitempty" jsonschema:"Selects this deployment environment."`
}

func (a API) diff(ctx context.Context, in diffArguments) (string, error) {
	start, end, err := parseRange(in.Start, in.End, a.Now())
	if err != nil {
		return "", err
	}

	out, err := a.Diagnosis.Diff(ctx, &diagnosisv1.DiffRequest{StartTime: start, EndTime: end, Service: in.Service, Route: in.Route, Environment: in.Environment})
	if err != nil {
		return "", err
	}

	d := out.GetDifference()
	lines := []string{d.GetSummary() + " " + incidentreport.DescribePeriods(d)}

	for _, warning := range d.GetWarnings() {
		lines = append(lines, "Warning: "+quote(warning))
	}

	// A fact is already masked, and quote would cut off its figures.
	for _, f := range d.GetFacts() {
		line := fmt.Sprintf("notable=%t fact=%q", f.GetNotable(), f.GetText())
		if traces := f.GetSource().GetTraceIds(); len(traces) > 0 {
			line += " trace=" + traces[0]
		}

		lines = append(lines, line)
	}

	return strings.Join(lines, "\n"), nil
}
