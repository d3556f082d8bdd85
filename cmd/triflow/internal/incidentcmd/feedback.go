package incidentcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func (a updateArgs) submitFeedback(ctx context.Context, out io.Writer, req *diagnosisv1.SubmitFeedbackRequest) error {
	req.Id = a.ID
	req.Comment = a.Comment
	req.Author = a.Author

	resp, err := a.Diagnosis().SubmitFeedback(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("submit feedback: %w", err)
	}

	feedback := resp.Msg.GetIncident().GetFeedback()
	lines := append([]string{"Cause " + formatFeedback(feedback) + "."}, lessonsOf(feedback)...)

	return a.Write(out, resp.Msg, strings.Join(lines, "\n")+"\n")
}

// lessonsOf returns one sentence for each fact and dependency that later diagnoses learn from some feedback.
func lessonsOf(f *diagnosisv1.Feedback) (lines []string) {
	for _, fact := range f.GetFacts() {
		lines = append(lines, "Tied to this cause: "+cli.SingleLine(fact.GetText()))
	}

	if link := f.GetDependency(); link != nil {
		lines = append(lines, fmt.Sprintf("Recorded: %s depends on %s.", cli.ServiceLabel(link.GetFrom()), cli.ServiceLabel(link.GetTo())))
	}

	return lines
}

type confirmIncidentCmd struct{ updateArgs }

// Run confirms the displayed cause and prints it.
func (c confirmIncidentCmd) Run(ctx context.Context, out io.Writer) error {
	return c.submitFeedback(ctx, out, new(diagnosisv1.SubmitFeedbackRequest))
}

type correctIncidentCmd struct {
	updateArgs
	Service       string   `xor:"entity" help:"Name or ID of the entity at fault. Defaults to the displayed cause. One without telemetry requires --type or --allow-unknown."`
	SecondOpinion bool     `xor:"entity,fact,dependent" help:"Accept the entity that the language model has named."`
	Remove        bool     `xor:"entity,type,fact,dependent" help:"Remove the confirmation or correction, and what was learned from it."`
	Type          string   `xor:"type" help:"Fault type, such as cpu or bad_deploy. Defaults to the type diagnosed for the entity."`
	Fact          []string `xor:"fact" sep:"none" placeholder:"TEXT" help:"A part of the text of a fact to tie to the cause. Repeatable. Defaults to the first notable fact."`
	Dependent     string   `xor:"dependent" placeholder:"SERVICE" help:"Record that this service uses the entity at fault, although its spans do not show that."`
	unknownFlag
}

// Validate rejects an empty correction, which the API would record as a confirmation.
func (c correctIncidentCmd) Validate() error {
	if c.Service == "" && c.Type == "" && !c.SecondOpinion && !c.Remove {
		return errors.New("--service, --second-opinion, --type or --remove is required")
	}
	return nil
}

// Run records or removes the cause, and prints the result.
func (c correctIncidentCmd) Run(ctx context.Context, out io.Writer) error {
	switch {
	case c.SecondOpinion:
		return c.acceptOpinion(ctx, out)
	case c.Remove:
		return c.remove(ctx, out)
	}

	keys, err := c.factKeys(ctx)
	if err != nil {
		return err
	}

	return c.submitFeedback(ctx, out, &diagnosisv1.SubmitFeedbackRequest{
		Service: c.Service, FaultType: c.Type, FactKeys: keys, Dependent: c.Dependent, AllowUnknown: c.AllowUnknown,
	})
}

func (c correctIncidentCmd) remove(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().DeleteFeedback(ctx, connect.NewRequest(&diagnosisv1.DeleteFeedbackRequest{Id: c.ID, Author: c.Author}))
	if err != nil {
		return fmt.Errorf("remove feedback: %w", err)
	}

	return c.Write(out, resp.Msg, "The incident has no feedback.\n")
}

// factKeys returns the key of the only fact that has each text of c.Fact.
func (c correctIncidentCmd) factKeys(ctx context.Context) (keys []string, err error) {
	if len(c.Fact) == 0 {
		return nil, nil
	}

	resp, err := c.Diagnosis().GetIncident(ctx, connect.NewRequest(&diagnosisv1.GetIncidentRequest{Id: c.ID}))
	if err != nil {
		return nil, fmt.Errorf("get incident: %w", err)
	}

	for _, text := range c.Fact {
		var matching []string

		for _, f := range resp.Msg.GetIncident().GetDifference().GetFacts() {
			hasText := strings.Contains(f.GetText(), text) || strings.Contains(incidentreport.DescribeRow(f.GetRow()), text)
			if f.GetKey() != "" && hasText && !slices.Contains(matching, f.GetKey()) {
				matching = append(matching, f.GetKey())
			}
		}

		if len(matching) != 1 {
			return nil, fmt.Errorf("--fact %q must match one fact of the incident, but matches %d", text, len(matching))
		}

		keys = append(keys, matching[0])
	}

	return keys, nil
}
