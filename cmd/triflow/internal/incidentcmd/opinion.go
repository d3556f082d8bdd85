package incidentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/opinion"
	"github.com/triflow/triflow/pkg/opinion/chat"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	"github.com/triflow/triflow/proto/gen/triflow/gateway/v1/gatewayv1connect"
)

// opinionPollInterval is how often "triflow incidents ask" looks for the answer.
const opinionPollInterval = 500 * time.Millisecond

// Result is the output of a command, before any language model has been asked.
type Result struct {
	Message proto.Message
	Text    string
	// Subjects has the incidents to ask about. They are parts of Message, unless that is a DiffResponse.
	Subjects []*diagnosisv1.Incident
	// IsReplay asks about each page of the subjects, with the facts of its time, instead of their final facts.
	IsReplay bool
}

// question is the subject of one request to the model.
type question struct {
	incident *diagnosisv1.Incident
	// page is nil for a question about the final facts of the incident.
	page *diagnosisv1.IncidentMessage
}

// questions returns one question for each page that has its own facts, and one for each subject without such a page.
func (r Result) questions() (all []question) {
	for _, i := range r.Subjects {
		earlier := len(all)

		for _, m := range incidentreport.Messages(i) {
			if r.IsReplay && m.IsPage && m.GetDifference() != nil {
				all = append(all, question{incident: i, page: m.IncidentMessage})
			}
		}

		if len(all) == earlier {
			all = append(all, question{incident: i})
		}
	}

	return all
}

func (q question) prompt() (*opinion.Prompt, error) {
	if q.page == nil {
		return opinion.NewPrompt(q.incident)
	}

	return opinion.NewPrompt(opinion.AtPage(q.page))
}

// label returns the ID of the incident with the time of the page. It is empty for a time range.
func (q question) label() string {
	if q.page == nil {
		return q.incident.GetId()
	}

	return q.incident.GetId() + ", paged " + incidentreport.FormatTime(q.page.GetTime())
}

// Printer prints results with the second opinions of a model that the command itself asks.
type Printer struct {
	cli.OutputFlags
	// Model may be zero.
	Model chat.Config
	// Server is the source of the facts. It is nil for files and backends.
	Server *cli.ClientFlags
	// OnlyPrompts prints the prompts instead of the result, and sends nothing.
	OnlyPrompts bool
}

// NeedsFacts reports whether Print reads the facts of the subjects.
func (p Printer) NeedsFacts() bool { return p.OnlyPrompts || p.Model.IsSet() }

// Print prints a result. The text form does not wait for the model, whose answers follow it. A failure of the model is a part
// of the output, and no error.
func (p Printer) Print(ctx context.Context, out io.Writer, r Result) error {
	switch {
	case p.OnlyPrompts:
		return printPrompts(out, r.questions())
	case !p.Model.IsSet():
		return p.Write(out, r.Message, r.Text)
	case p.JSON():
		for _, q := range r.questions() {
			i := q.incident
			opinion.Attach(i, p.ask(ctx, q))

			if diff, ok := r.Message.(*diagnosisv1.DiffResponse); ok {
				diff.SecondOpinion = i.GetSecondOpinion()
			}
		}

		return p.Write(out, r.Message, "")
	}

	if err := p.Write(out, r.Message, r.Text); err != nil {
		return err
	}

	for _, q := range r.questions() {
		i := q.incident
		opinion.Attach(i, p.ask(ctx, q))

		heading := cli.Join(" on ", "Second opinion", cli.Join(": ", q.label(), i.GetTitle()))
		if _, err := fmt.Fprint(out, "\n", cli.Section(heading, secondOpinion(i.GetSecondOpinion()))); err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
	}

	return nil
}

func (p Printer) ask(ctx context.Context, q question) *diagnosisv1.SecondOpinion {
	o := &diagnosisv1.SecondOpinion{Model: p.Model.Name}

	prompt, err := q.prompt()
	if err := cmp.Or(p.checkTenant(ctx), err); err != nil {
		o.Error = opinion.Sentence(err)
		return o
	}

	o.Prompt = prompt.Text
	o.Period = prompt.Period()
	o.RequestTimes = append(o.RequestTimes, timestamppb.Now())

	if o.Answer, _, err = p.Model.Ask(ctx, prompt); err != nil {
		o.Error = opinion.Sentence(err)
	}

	return o
}

// checkTenant returns an error unless the model is enabled for the tenant of the facts, which a token may select.
func (p Printer) checkTenant(ctx context.Context) error {
	if p.Server == nil {
		return p.Model.CheckTenant(tenant.Default)
	}

	client := gatewayv1connect.NewCallerServiceClient(p.Server.Client(), p.Server.Server)

	caller, err := client.GetCaller(ctx, connect.NewRequest(new(gatewayv1.GetCallerRequest)))
	if err != nil {
		return fmt.Errorf("the tenant of the facts is unknown: %w", err)
	}

	return p.Model.CheckTenant(cmp.Or(caller.Msg.GetTenant(), tenant.Default))
}

// printPrompts precedes each prompt by its label if there are several.
func printPrompts(out io.Writer, questions []question) error {
	var texts []string

	for _, q := range questions {
		prompt, err := q.prompt()
		if err != nil {
			continue
		}

		heading := ""
		if len(questions) > 1 {
			heading = "==> " + q.label() + " <==\n"
		}

		texts = append(texts, heading+prompt.Text)
	}

	if len(texts) == 0 {
		return opinion.ErrNoFacts
	}

	_, err := io.WriteString(out, strings.Join(texts, "\n"))

	return err
}

// secondOpinion returns an empty table if the model has not been asked.
func secondOpinion(o *diagnosisv1.SecondOpinion) (t cli.Table) {
	if a := o.GetAnswer(); a != nil {
		t.Field("Language model:", a.GetModel())
		t.Field("Answer:", opinion.Conclusion(a))
		t.Field("What happened:", a.GetWhatHappened())
		t.Field("Next step:", a.GetNextStep())

		var facts []string

		for _, f := range a.GetFacts() {
			example := ""
			if traces := f.GetSource().GetTraceIds(); len(traces) > 0 {
				example = "Example: triflow trace " + traces[0]
			}

			facts = append(facts, cli.Join(" ", f.GetText(), example))
		}

		t.Field("Cited facts:", facts...)
		t.Field("Facts until:", incidentreport.FormatTime(a.GetPeriod().GetEndTime()))
	}

	t.Field("Latest request:", o.GetError())

	if o.GetPending() {
		t.Field("Latest request:", "Waiting for "+o.GetModel()+".")
	}

	return t
}

type promptIncidentCmd struct{ incidentArgs }

// Run prints the prompt.
func (c promptIncidentCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().GetPrompt(ctx, connect.NewRequest(&diagnosisv1.GetPromptRequest{IncidentId: c.ID}))
	if err != nil {
		return fmt.Errorf("get prompt: %w", err)
	}

	_, err = io.WriteString(out, resp.Msg.GetPrompt())

	return err
}

type askIncidentCmd struct {
	incidentArgs
	cli.OutputFlags
}

// Run waits for the answer and prints it. It fails if the request does.
func (c askIncidentCmd) Run(ctx context.Context, out io.Writer) error {
	if _, err := c.Diagnosis().RequestSecondOpinion(ctx, connect.NewRequest(&diagnosisv1.RequestSecondOpinionRequest{Id: c.ID})); err != nil {
		return fmt.Errorf("request a second opinion: %w", err)
	}

	for {
		o, err := c.getOpinion(ctx)

		switch {
		case err != nil:
			return err
		case o.GetError() != "":
			return errors.New(cli.SingleLine(o.GetError()))
		case !o.GetPending() && o.GetAnswer() == nil:
			return errors.New("the server has lost the request, probably in a restart")
		case !o.GetPending():
			return c.Write(out, o, cli.Section("Second opinion", secondOpinion(o)))
		}

		if err := ctxtime.Sleep(ctx, opinionPollInterval); err != nil {
			return err
		}
	}
}

func (a incidentArgs) getOpinion(ctx context.Context) (*diagnosisv1.SecondOpinion, error) {
	resp, err := a.Diagnosis().GetIncident(ctx, connect.NewRequest(&diagnosisv1.GetIncidentRequest{Id: a.ID}))
	if err != nil {
		return nil, fmt.Errorf("get incident: %w", err)
	}

	return resp.Msg.GetIncident().GetSecondOpinion(), nil
}

// acceptOpinion records the entity of the second opinion as the cause.
func (c correctIncidentCmd) acceptOpinion(ctx context.Context, out io.Writer) error {
	o, err := c.getOpinion(ctx)
	if err != nil {
		return err
	}

	answer := o.GetAnswer()
	if answer.GetEntity() == "" {
		return errors.New("the incident has no second opinion that names an entity")
	}

	c.Comment = cmp.Or(c.Comment, "Accepted from the language model "+answer.GetModel()+".")
	service := append(answer.GetEntityIds(), answer.GetEntity())[0]

	return c.submitFeedback(ctx, out, &diagnosisv1.SubmitFeedbackRequest{Service: service, FaultType: cmp.Or(c.Type, "unknown"), AllowUnknown: true})
}
