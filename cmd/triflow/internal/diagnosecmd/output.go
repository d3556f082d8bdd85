package diagnosecmd

import (
	"fmt"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/cmd/triflow/internal/gaptext"
	"github.com/triflow/triflow/cmd/triflow/internal/incidentcmd"
	"github.com/triflow/triflow/cmd/triflow/internal/offline"
	"github.com/triflow/triflow/gateway/web"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// describeIncidents returns the list of the matching incidents, or the one that --show selects. contents is a line about
// the input, and may be empty. As on a server, a language model is asked only about the incidents that page.
func (c *Diagnose) describeIncidents(all []*diagnosisv1.Incident, contents string, caveats offline.Caveats) (incidentcmd.Result, error) {
	incidents := c.matching(all)
	replay := incidentcmd.NewReplay(incidents)
	result := incidentcmd.Result{Message: &diagnosisv1.ListIncidentsResponse{Incidents: incidents}, Subjects: replay.Paged, IsReplay: true}

	if c.Show == nil {
		result.Text = cli.Join("\n", contents, c.formatList(replay, caveats), caveats.Text(), c.FormatGaps(caveats.Gaps)+c.hint(len(incidents)))
		return result, nil
	}

	rows := replay.Rows()
	if *c.Show > len(rows) {
		return incidentcmd.Result{}, fmt.Errorf("--show %d: the list has %d rows", *c.Show, len(rows))
	}

	shown := rows[*c.Show-1]

	result.Subjects = []*diagnosisv1.Incident{shown}
	result.Text = c.formatRow(shown)

	if c.Gaps {
		result.Text = cli.Join("\n", result.Text, c.FormatGaps(caveats.Gaps))
	}

	return result, nil
}

// formatList returns the list, followed by the only incident or, with --all, by each incident.
func (c *Diagnose) formatList(replay incidentcmd.Replay, caveats offline.Caveats) string {
	rows := replay.Rows()

	// "No incidents" would read as an all-clear, so a caveat replaces it.
	if len(rows) == 0 && caveats.Text() != "" {
		return ""
	}

	sections := []string{replay.Format()}

	if c.All || len(rows) == 1 {
		for _, i := range rows {
			sections = append(sections, c.formatRow(i))
		}
	}

	return cli.Join("\n", sections...)
}

func (c *Diagnose) formatRow(i *diagnosisv1.Incident) string {
	if c.All {
		return c.FormatIncident(i)
	}

	return c.FormatView(i)
}

// gapWarnings returns the warnings that accompany JSON: a summary or, with --gaps, one for each gap.
func (c *Diagnose) gapWarnings(gaps gaptext.Report) []string {
	if summary := gaps.Summary(); summary != "" && !c.Gaps {
		return []string{summary}
	}

	return gaps.Warnings()
}

// hint returns a line with the flags that show more than a list of some length, or "".
func (c *Diagnose) hint(rows int) string {
	open := ""
	if web.IsEmbedded() {
		open = " --open for the web UI,"
	}

	switch {
	case rows == 0, c.All, c.Open:
		return ""
	case rows == 1:
		return "Add --all for all facts and the messages," + open + " or -o json for everything.\n"
	default:
		return "Add --show 1 for the facts of row 1," + open + " or -o json for everything.\n"
	}
}
