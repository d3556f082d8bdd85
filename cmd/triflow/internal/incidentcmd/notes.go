package incidentcmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

type noteIncidentCmd struct {
	incidentArgs
	cli.OutputFlags
	Text string `arg:"" help:"Text of the note."`
	authorFlag
}

// Run adds the note.
func (c noteIncidentCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().AddNote(ctx, connect.NewRequest(&diagnosisv1.AddNoteRequest{Id: c.ID, Comment: c.Text, Author: c.Author}))
	if err != nil {
		return fmt.Errorf("add note: %w", err)
	}
	return c.Write(out, resp.Msg, "Note added.\n")
}

type markIncidentCmd struct {
	updateArgs
	FalseAlarm  bool   `xor:"mark" help:"Nothing was wrong. Identical incidents without greater impact become info for 30 days."`
	DuplicateOf string `xor:"mark" placeholder:"ID" help:"ID of the incident that covers the same fault, or a unique prefix of it."`
	Remove      bool   `xor:"mark" help:"Remove the mark."`
}

// Validate requires a flag, because the API would otherwise remove the mark.
func (c markIncidentCmd) Validate() error {
	if !c.FalseAlarm && c.DuplicateOf == "" && !c.Remove {
		return errors.New("--false-alarm, --duplicate-of or --remove is required")
	}
	return nil
}

// Run sets or removes the disposition of the incident.
func (c markIncidentCmd) Run(ctx context.Context, out io.Writer) error {
	req := &diagnosisv1.SetDispositionRequest{Id: c.ID, DuplicateOf: c.DuplicateOf, Comment: c.Comment, Author: c.Author}

	switch {
	case c.FalseAlarm:
		req.Kind = diagnosisv1.DispositionKind_DISPOSITION_KIND_FALSE_ALARM
	case c.DuplicateOf != "":
		req.Kind = diagnosisv1.DispositionKind_DISPOSITION_KIND_DUPLICATE
		if err := c.CompleteIncidentID(ctx, &req.DuplicateOf); err != nil {
			return fmt.Errorf("--duplicate-of: %w", err)
		}
	}

	resp, err := c.Diagnosis().SetDisposition(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("mark incident: %w", err)
	}

	if c.Remove {
		return c.Write(out, resp.Msg, "The incident has no mark.\n")
	}
	return c.Write(out, resp.Msg, "Marked as "+formatDisposition(resp.Msg.GetIncident().GetDisposition())+"\n")
}

// formatDisposition returns a phrase such as "a false alarm by ada at 2026-01-02T10:00:00Z", or "" if d is nil.
func formatDisposition(d *diagnosisv1.Disposition) string {
	return cli.Join(" ", incidentreport.DispositionPhrase(d), formatUserAction(d.GetAction()))
}

// earlierIncidents returns what is known of the earlier incidents with the same cause.
func earlierIncidents(h *diagnosisv1.History) (t cli.Table) {
	for _, i := range h.GetIncidents() {
		t.Row(i.GetId(), incidentreport.FormatTime(i.GetStartTime())+"  "+i.GetTitle())

		if d := i.GetDisposition(); d != nil {
			t.Row("", "Marked as "+formatDisposition(d))
		}
		if f := i.GetFeedback(); f != nil {
			t.Row("", cli.Join(": ", "Cause "+formatFeedback(f), f.GetComment()))
		}
		if i.GetFixVerified() {
			t.Row("", "Fixed by: "+i.GetFix())
		} else if i.GetFix() != "" {
			t.Row("", "Ended after: "+i.GetFix())
		}

		for _, note := range i.GetNotes() {
			t.Row("", "Note "+formatUserAction(note))
		}
	}
	return t
}
