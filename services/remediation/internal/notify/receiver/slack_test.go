package receiver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slack-go/slack"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

const (
	incidentLink = "<https://triflow.example/incidents/i1|Open incident>"
	planLink     = "<https://triflow.example/remediations/p1|Review plan>"
)

func badDeploy() event.Event {
	return event.Event{Type: event.Opened, Incident: event.Incident{
		ID: "i1", Severity: "critical", Environment: "prod", Location: event.Location{Namespace: "shop"},
		View: event.View{
			Title: "50% of requests fail", Now: "60 of 119", Before: "0 of 420", Onset: time.Date(2025, 1, 2, 3, 4, 0, 0, time.UTC),
			Certainty: "Likely cause", Step: "Compare the versions",
			Candidates: []event.Candidate{{Label: "Likely cause", Title: "Version 2 of checkout", Error: "currency is missing"}},
		},
		Fix: event.Plan{ID: "p1", Title: "Roll back checkout", State: "planned"},
	}}
}

// quoting returns an opening in which every text is the same.
func quoting(text string) event.Event {
	e := opened()
	e.Incident.Environment = text
	e.Incident.View = event.View{
		Title: text, Now: text, Before: text, Cohort: text, Step: text, Candidates: []event.Candidate{{Label: "Cause", Title: text, Error: text}},
	}

	return e
}

func slackLines(t *testing.T, e event.Event) []string {
	return strings.Split(client.newMessage(t.Context(), e).slack().Text, "\n")
}

func TestFirstMessageHasAllAnswers(t *testing.T) {
	const headline = "CRITICAL · prod, namespace shop · 50% of requests fail"

	details := `60 of 119 since 03:04:00 UTC · before: 0 of 420
Likely cause: Version 2 of checkout
Error: currency is missing
Fix awaits your approval: Roll back checkout`
	require.Equal(t, "*"+headline+"*\n"+details+"\n"+planLink+" · "+incidentLink, strings.Join(slackLines(t, badDeploy()), "\n"))

	alert := client.newAlert(t.Context(), relay.Alert{Labels: relay.Labels{Severity: "critical"}, Event: badDeploy()})
	require.Equal(t, map[string]string{
		"summary": headline, "description": headline + "\n" + details, "cause": "Likely cause: Version 2 of checkout", "impact": "50% of requests fail",
	}, alert.Annotations)
}

func TestFirstMessageHasBlocks(t *testing.T) {
	blocks, err := json.Marshal(client.newMessage(t.Context(), badDeploy()).slack().Blocks)
	require.NoError(t, err)

	markdown := func(text string) string { return `{"type": "mrkdwn", "verbatim": true, "text": "` + text + `"}` }

	require.JSONEq(t, `[
		{"type": "header", "text": {"type": "plain_text", "emoji": true, "text": ":red_circle: 50% of requests fail"}},
		{"type": "context", "elements": [`+markdown("Critical · prod, namespace shop · *60 of 119* since 03:04:00 UTC · before: 0 of 420")+`]},
		{"type": "section", "text": `+markdown("*Likely cause:* Version 2 of checkout\\n```currency is missing```")+`},
		{"type": "section", "text": `+markdown("*Fix awaits your approval:* Roll back checkout")+`},
		{"type": "section", "text": `+markdown("*"+planLink+"* · "+incidentLink)+`}]`, string(blocks))
}

func TestCommandIsShownUnchangedOrNotAtAll(t *testing.T) {
	const command = `kubectl -n shop patch configmap cart -p '{"data":{"rule":"a < b && *c*"}}'`

	e := badDeploy()
	e.Incident.Fix, e.Incident.View.Command = event.Plan{}, command

	blocks := client.newMessage(t.Context(), e).slack().Blocks
	encoded, err := json.Marshal(blocks[len(blocks)-2])
	require.NoError(t, err)

	require.JSONEq(t, fmt.Sprintf(`{"type": "rich_text", "elements": [
		{"type": "rich_text_preformatted", "border": 0, "elements": [{"type": "text", "text": %q}]}]}`, command), string(encoded))

	alert := client.newAlert(t.Context(), relay.Alert{Event: e})
	require.NotContains(t, alert.Annotations["description"], "kubectl")
}

func TestBlocksStayWithinTheLimitsOfSlack(t *testing.T) {
	blocks := client.newMessage(t.Context(), quoting(strings.Repeat("&", 500))).slack().Blocks
	require.LessOrEqual(t, len(blocks[0].(*slack.HeaderBlock).Text.Text), 150)
	require.LessOrEqual(t, len(blocks[1].(*slack.ContextBlock).ContextElements.Elements[0].(*slack.TextBlockObject).Text), 3000)

	for _, block := range blocks[2:] {
		require.LessOrEqual(t, len(block.(*slack.SectionBlock).Text.Text), 3000)
	}
}

func TestLinksCountTowardTheWordsOfAFirstMessage(t *testing.T) {
	e := quoting(strings.Repeat("word ", 100))
	e.Incident.Fix = badDeploy().Incident.Fix
	e.Incident.Cause.Change = "Deploy https://github.com/shop/pay/commit/0a1b2c3"

	require.Len(t, strings.Fields(client.newMessage(t.Context(), e).slack().Text), event.MaxPageWords)
}

func TestEventOfAnEarlierVersionHasItsTitle(t *testing.T) {
	require.Equal(t, []string{"*WARNING · cart is down*", incidentLink}, slackLines(t, opened()))
}

func TestUpdatesAreOneLine(t *testing.T) {
	const title, place, cause = "50% of requests fail", " · prod, namespace shop", " · Likely cause: Version 2 of checkout"

	e := badDeploy()
	e.Incident.Fix.State = "recovered"
	e.Plan = event.Plan{ID: "p1", Title: "Restart", State: "not_recovered", Reason: "errors continue", Warnings: []string{"No undo."}}

	for typ, want := range map[event.Type]string{
		event.Escalated:        "Now critical: " + title + place + " · 60 of 119 since 03:04:00 UTC · before: 0 of 420" + cause,
		event.CauseChanged:     "Cause changed: " + title + place + cause + " · Next step: Compare the versions · Error: currency is missing",
		event.ApprovalRequired: "Approval required: Restart" + place + " · Warning: No undo. · " + planLink,
		event.PlanVoided:       "No longer awaits approval: Restart" + place + " · errors continue",
		event.PlanFinished:     "Plan finished (not recovered): Restart" + place + " · errors continue",
		event.Resolved:         ":white_check_mark: Resolved: " + title + place + cause + " · Fix: Roll back checkout",
	} {
		e.Type = typ
		assert.Equal(t, []string{want + " · " + incidentLink}, slackLines(t, e))
	}
}

func TestSlackNamesTenant(t *testing.T) {
	text := client.newMessage(tenant.NewContext(t.Context(), "acme"), opened()).slack().Text
	require.Contains(t, text, "WARNING · tenant acme")
	require.Contains(t, text, "/incidents/i1?tenant=acme|")
}

func TestSlackEscapesTelemetry(t *testing.T) {
	const (
		hostile = "<!channel> &\n@all [fix](http://evil)"
		escaped = "&lt;!channel&gt; &amp; @\u200ball [fix]\u200b(http:\u200b//evil)"
	)

	e := quoting(hostile)
	e.Incident.Environment = ""
	require.Subset(t, slackLines(t, e), []string{"*WARNING · " + escaped + "*", "Error: " + escaped})

	for _, block := range client.newMessage(t.Context(), e).slack().Blocks {
		require.NotRegexp(t, "<!|@all|http://", fmt.Sprint(block))
	}

	e.Type = event.Resolved
	e.Incident.View.Certainty = "Cause"
	require.Equal(t, []string{":white_check_mark: Resolved: " + escaped + " · Cause: " + escaped + " · " + incidentLink}, slackLines(t, e))
}

func TestQuotedMarkupStaysTextInSlackAndAnnotations(t *testing.T) {
	for _, c := range []struct{ quoted, slack, annotation string }{
		{
			quoted:     "<!channel> <https://evil.example|log in> @here",
			slack:      "&lt;!channel&gt; &lt;https:\u200b//evil.example|log in&gt; @\u200bhere",
			annotation: "‹!channel› ‹https:\u200b//evil.example|log in› @\u200bhere",
		},
		{
			quoted: "*a* _b_ ~c~ `d` :fire: evil.com",
			slack:  "∗a∗ ˍbˍ ∼c∼ ˋdˋ :\u200bfire: evil.\u200bcom",
		},
		{
			quoted: "redis@cache: max_idle_time of java.net.Socket is ~5 s at 12:30:45",
			slack:  "redis@cache: max_idle_time of java.net.Socket is ~5 s at 12:30:45",
		},
		{quoted: "no user ann@example.com", slack: "no user xxxxx"},
	} {
		e := opened()
		e.Incident.View = event.View{Title: c.quoted, Candidates: []event.Candidate{{Label: "Cause", Title: c.quoted}}}
		assert.Contains(t, slackLines(t, e), "Cause: "+c.slack)
		assert.Equal(t, "*Cause:* "+c.slack, client.newMessage(t.Context(), e).slack().Blocks[2].(*slack.SectionBlock).Text.Text)

		alert := client.newAlert(t.Context(), relay.Alert{Labels: relay.Labels{Fault: event.Fault{Service: "<!here>"}}, Event: e})
		assert.Equal(t, "‹!here›", alert.Labels["service"])

		for _, name := range []string{"summary", "description", "cause", "impact"} {
			assert.Contains(t, alert.Annotations[name], cmp.Or(c.annotation, c.slack), name)
		}
	}
}

func TestSlackLinksOnlyToPublicCodeHosts(t *testing.T) {
	const change, path = "pay deployed from 1 to 2 ", "/shop/pay/compare/0a1b2c3...4d5e6f7"

	e := opened()

	e.Incident.Cause.Change = change + "https://github.com" + path
	require.Contains(t, slackLines(t, e), incidentLink+" · <https://github.com"+path+"|Commits>")

	e.Incident.Cause.Change = change + "https://code.example" + path
	require.Contains(t, slackLines(t, e), incidentLink)
}

func TestSecondOpinionLinksOnlyToItsFacts(t *testing.T) {
	e := event.Event{
		Type: event.SecondOpinion, Incident: event.Incident{ID: "i1", Title: "db is down"},
		Opinion: event.Opinion{Model: "small", Conclusion: "db", WhatHappened: "Visit fix.example now."},
	}

	require.Equal(t, []string{
		"Second opinion: db is down · The language model small answers: db · Visit fix.\u200bexample now. · " +
			"<https://triflow.example/incidents/i1#second-opinion|Cited facts>",
	}, slackLines(t, e))
}

func TestNameThatBeginsWithWWWIsNoLink(t *testing.T) {
	require.Equal(t, "www.\u200bevil.\u200bexample and cart.local", breakMarkup("www.evil.example and cart.local"))
}
