// Package gaptext fetches and formats the instrumentation gaps that several commands append to their result.
package gaptext

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/instrumentation"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
)

// maxNamed limits the services that are named for a gap, and maxDetailed the gaps that Undetected explains.
const maxNamed, maxDetailed = 4, 3

// Report is the result of a check. The zero value prints nothing.
type Report struct {
	result *assemblyv1.CheckInstrumentationResponse
	// unchecked says why there is no result.
	unchecked string
}

// Check asks the server. An error becomes part of the report, so that a command still prints its own result.
func Check(ctx context.Context, client assemblyv1connect.AssemblyServiceClient, req *assemblyv1.CheckInstrumentationRequest) Report {
	resp, err := client.CheckInstrumentation(ctx, connect.NewRequest(req))

	switch {
	case err != nil:
		return Report{unchecked: cli.SingleLine(err.Error())}
	case len(resp.Msg.GetServices()) > 0:
		return Report{result: resp.Msg}
	case req.GetWindow() == nil && req.GetStartTime() == nil && req.GetEndTime() == nil:
		return Report{unchecked: "no matching service sent telemetry in the last 15 minutes"}
	}
	return Report{unchecked: "no matching service sent telemetry in the time range"}
}

// Without returns the report without the gaps of the named rules.
func (r Report) Without(rules []string) Report {
	kept := &assemblyv1.CheckInstrumentationResponse{Services: r.result.GetServices()}
	for _, gap := range r.result.GetGaps() {
		if !slices.Contains(rules, gap.GetRule()) {
			kept.Gaps = append(kept.Gaps, gap)
		}
	}
	return Report{result: kept, unchecked: r.unchecked}
}

// Summary returns one line that counts the gaps and names the largest, or "" if there are none.
func (r Report) Summary() string {
	gaps := r.result.GetGaps()
	if len(gaps) == 0 {
		return r.List()
	}

	count := "1 gap."
	if len(gaps) > 1 {
		count = fmt.Sprintf("%d gaps. The largest:", len(gaps))
	}

	text := fmt.Sprintf("Your telemetry has %s %s (%s).", count, gaps[0].GetTitle(), serviceNames(gaps[0].GetServiceIds()))
	if slices.ContainsFunc(gaps, instrumentation.LimitsDetection) {
		text += " Faults may go undetected."
	}
	return cli.SingleLine(text) + " Add --gaps for details.\n"
}

// List explains the gaps of all services. It returns "" if there are none.
func (r Report) List() string {
	return r.format("Instrumentation gaps, largest effect first", r.result.GetGaps(), len(r.result.GetGaps()))
}

// Undetected is like List for the gaps that can keep an incident from opening.
func (r Report) Undetected() string {
	var gaps []*assemblyv1.InstrumentationGap

	for _, gap := range r.result.GetGaps() {
		if instrumentation.LimitsDetection(gap) {
			gaps = append(gaps, gap)
		}
	}
	return r.format("Instrumentation gaps that limit detection", gaps, maxDetailed)
}

// Details lists the five questions and explains all gaps. It is meant for a report on one service.
func (r Report) Details() string {
	var questions cli.Table

	for _, s := range r.result.GetServices() {
		for _, q := range s.GetQuestions() {
			questions.Row(instrumentation.QuestionText(q.GetQuestion()), incidentreport.EnumWord(q.GetAnswerable()))
		}
	}

	return cli.Join("\n", cli.Section("The telemetry can answer", questions), r.List())
}

// Warnings returns one line for each gap.
func (r Report) Warnings() (lines []string) {
	if r.unchecked != "" {
		return []string{"instrumentation was not checked: " + r.unchecked}
	}

	for _, gap := range r.result.GetGaps() {
		lines = append(lines, "instrumentation: "+heading(gap))
	}
	return lines
}

func (r Report) format(title string, gaps []*assemblyv1.InstrumentationGap, detailed int) string {
	if r.unchecked != "" {
		return "Instrumentation was not checked: " + r.unchecked + ".\n"
	}

	var t cli.Table

	for i, gap := range gaps {
		t.Row(fmt.Sprintf("%d.", i+1), heading(gap))

		if i < detailed {
			t.Field("", evidence(gap), gap.GetFix())
		}
	}
	return cli.Section(title, t)
}

func heading(gap *assemblyv1.InstrumentationGap) string {
	text := gap.GetTitle()
	if gap.GetScoreRule() != "" {
		text += " (" + gap.GetScoreRule() + ")"
	}

	text += ": " + serviceNames(gap.GetServiceIds()) + "."
	if instrumentation.LimitsDetection(gap) {
		text += " Faults may go undetected."
	}

	text += " Limits:"
	for _, q := range gap.GetQuestions() {
		text += " " + instrumentation.QuestionText(q)
	}
	return text
}

func evidence(gap *assemblyv1.InstrumentationGap) string {
	if gap.GetExample() == "" {
		return gap.GetEvidence()
	}
	return fmt.Sprintf("%s Example: %q", gap.GetEvidence(), gap.GetExample())
}

func serviceNames(ids []string) string {
	var names []string
	for _, id := range ids[:min(len(ids), maxNamed)] {
		names = append(names, cli.ServiceLabel(id))
	}

	text := strings.Join(names, ", ")
	if omitted := len(ids) - len(names); omitted > 0 {
		text += fmt.Sprintf(" and %d more", omitted)
	}
	return text
}
