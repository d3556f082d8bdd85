package mcpapi

import (
	"context"
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxFacts is the largest limit of Diff.
	maxFacts = 200
	// maxMinorFacts is the position from which only notable facts are listed.
	maxMinorFacts = 25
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

	out, err := a.Diagnosis.Diff(ctx, &diagnosisv1.DiffRequest{
		StartTime: start, EndTime: end, Service: a.canonicalName(ctx, in.Service, end), Route: in.Route, Environment: in.Environment, Limit: maxFacts,
	})
	if err != nil {
		return "", err
	}

	d := out.GetDifference()
	lines := []string{d.GetSummary() + " " + incidentreport.DescribePeriods(d)}

	for _, warning := range d.GetWarnings() {
		lines = append(lines, "Warning: "+quote(warning))
	}

	var facts []string

	for n, f := range d.GetFacts() {
		if f.GetNotable() || n < maxMinorFacts {
			facts = append(facts, formatFact(f))
		}
	}

	// This precedes the facts, so that it is never truncated.
	if omitted := int(d.GetOmittedFacts()) + len(d.GetFacts()) - len(facts); omitted > 0 {
		lines = append(lines, fmt.Sprintf("Less important facts that are left out: %d. Select a service or a route to see more.", omitted))
	}

	return strings.Join(append(lines, facts...), "\n"), nil
}

func formatFact(f *diagnosisv1.Fact) string {
	// A fact is already masked, and quote would cut off its figures.
	line := fmt.Sprintf("notable=%t fact=%q", f.GetNotable(), f.GetText())
	if f.GetOnsetTime() != nil {
		line += " since=" + incidentreport.FormatTime(f.GetOnsetTime())
	}
	if traces := f.GetSource().GetTraceIds(); len(traces) > 0 {
		line += " trace=" + traces[0]
	}

	return line
}
