package receiver

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/slack-go/slack"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/notification/event"
)

const (
	// maxHeaderBytes is Slack's limit for a header, in characters. Slack rejects a message that exceeds a limit.
	maxHeaderBytes = 150
	// maxSectionBytes is its limit for a section or a context element, into which four texts of maxPartBytes fit.
	maxSectionBytes = 3000
	maxPartBytes    = 700

	// opinionAnchor identifies the second opinion on the page of an incident.
	opinionAnchor = "second-opinion"
)

// slackEntities replaces the characters with which Slack writes mentions and links.
var slackEntities = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// hostDot matches a dot within a word. The answer of a language model must not have a link, even to a private host.
var hostDot = regexp.MustCompile(`\.([\pL\d])`)

// slackMessage is the body of an incoming webhook. Slack shows Blocks if there are any, and uses Text for push
// notifications. Compatible services show only Text, so it has the whole message.
type slackMessage struct {
	Text        string        `json:"text"`
	Blocks      []slack.Block `json:"blocks,omitempty"`
	UnfurlLinks bool          `json:"unfurl_links"`
}

// slack returns blocks for an incident that has opened and for an alert, and otherwise one line.
func (m message) slack() slackMessage {
	switch m.Type {
	case event.Opened:
		return m.slackIncident()
	case event.AlertDiagnosed:
		return m.slackAlert()
	default:
		return m.slackUpdate()
	}
}

func (m message) slackUpdate() slackMessage {
	text := m.text().Update()
	link := slackLink(m.incidentURL, "Open incident")

	switch {
	case m.Type == event.SecondOpinion:
		text = hostDot.ReplaceAllString(text, "."+zeroWidthSpace+"$1")
		link = slackLink(m.incidentURL+"#"+opinionAnchor, "Cited facts")
	case m.Type == event.ApprovalRequired:
		link = slackLink(m.URL, "Review plan") + event.Separator + link
	case m.Incident.ID == "":
		link = slackLink(m.incidentURL, "Open Triflow")
	}

	text = escapeSlack(text) + event.Separator + link
	if hasRecovered := m.Type == event.Resolved && !m.Incident.Adopted; hasRecovered {
		text = ":white_check_mark: " + text
	}

	return slackMessage{Text: text}
}

// slackIncident returns the current state of the incident.
func (m message) slackIncident() slackMessage {
	page := m.text().Page()
	status := phrase.Capitalize(cmp.Or(page.Severity, "incident"))
	emoji := severityEmoji(page.Severity)

	if !m.Incident.IsOpen() && m.Type != event.Opened {
		page = m.text().ClosedPage()
		status = "Resolved"
		emoji = ":white_check_mark: "
	}

	title := limitBytes(emoji+replaceAngleBrackets(breakMarkup(page.Title)), maxHeaderBytes)
	header := slack.NewHeaderBlock(slack.NewTextBlockObject(slack.PlainTextType, title, true, false))

	return slackPage(page, header, status, m.slackLinks())
}

func (m message) slackAlert() slackMessage {
	page := m.text().AlertPage()

	header := sectionBlock(bold(page.Title))
	header.BlockID = markerOf(m.ID)

	return slackPage(page, header, "", []string{slackLink(m.URL, "All facts")})
}

// slackPage returns the message for a page. status may be empty, and the first link is the main one.
func slackPage(page *event.Page, header slack.Block, status string, links []string) slackMessage {
	lines := strings.Split(page.String(), "\n")
	for i, line := range lines {
		lines[i] = escapeSlack(line)
	}

	lines[0] = "*" + lines[0] + "*"
	lines = append(lines, strings.Join(links, event.Separator))

	blocks := []slack.Block{header, contextBlock(page, status)}
	for _, section := range lineBlocks(page.Lines) {
		blocks = append(blocks, section)
	}

	// Rich text has no markup, so it needs no escapes, which would break the command.
	if page.Command != "" {
		command := &slack.RichTextPreformatted{Type: slack.RTEPreformatted, Elements: []slack.RichTextSectionElement{slack.NewRichTextSectionTextElement(page.Command, nil)}}
		blocks = append(blocks, slack.NewRichTextBlock("", command))
	}

	links[0] = "*" + links[0] + "*"
	blocks = append(blocks, sectionBlock(strings.Join(links, event.Separator)))

	return slackMessage{Text: strings.Join(lines, "\n"), Blocks: blocks}
}

// slackLinks returns the links of a page, the main one first. They are no buttons, because Slack expects an app to
// acknowledge the click on a button, even if it only opens a URL.
func (m message) slackLinks() (links []string) {
	if m.Incident.Fix.IsPending() {
		links = append(links, slackLink(m.fixURL, "Review plan"))
	}

	links = append(links, slackLink(m.incidentURL, "Open incident"))

	if commits := commitsLink(m.Incident.Cause.Change); commits != "" {
		links = append(links, slackLink(commits, "Commits"))
	}

	return links
}

func severityEmoji(severity string) string {
	switch severity {
	case "critical":
		return ":red_circle: "
	case "warning":
		return ":large_orange_circle: "
	default:
		return ":large_blue_circle: "
	}
}

func contextBlock(page *event.Page, status string) slack.Block {
	parts := []string{status, escapePart(page.Place), strings.TrimSpace(bold(page.Now) + " " + page.Since)}
	if page.Before != "" {
		parts = append(parts, "before: "+escapePart(page.Before))
	}

	return slack.NewContextBlock("", markdown(phrase.Join(event.Separator, parts...)))
}

// lineBlocks returns a section for each statement. An error or a fact joins the section of its cause.
func lineBlocks(lines []event.Line) (blocks []*slack.SectionBlock) {
	for _, line := range lines {
		text := escapePart(line.Text)

		switch {
		case line.Kind == event.Statement && text == "":
			blocks = append(blocks, sectionBlock(bold(line.Label)))
		case line.Kind == event.Statement:
			blocks = append(blocks, sectionBlock(bold(line.Label+":")+" "+text))
		case line.Kind == event.Error:
			blocks[len(blocks)-1].Text.Text += "\n```" + text + "```"
		default:
			blocks[len(blocks)-1].Text.Text += "\n" + text
		}
	}

	return blocks
}

func sectionBlock(text string) *slack.SectionBlock {
	return slack.NewSectionBlock(markdown(text), nil, nil)
}

// markdown returns verbatim text, in which Slack makes no links and mentions of plain words.
func markdown(text string) *slack.TextBlockObject {
	return &slack.TextBlockObject{Type: slack.MarkdownType, Text: text, Verbatim: true}
}

func slackLink(url, label string) string { return "<" + slackEntities.Replace(url) + "|" + label + ">" }

// bold escapes and emphasizes a text, unless it is empty.
func bold(text string) string {
	if text == "" {
		return ""
	}

	return "*" + escapePart(text) + "*"
}

// escapeSlack returns s as one line of plain text.
func escapeSlack(s string) string { return slackEntities.Replace(breakMarkup(s)) }

// escapePart is like escapeSlack, but its result has at most maxPartBytes.
func escapePart(s string) string { return limitBytes(escapeSlack(s), maxPartBytes) }

func limitBytes(s string, maxBytes int) string {
	const ellipsis = "…"

	if len(s) <= maxBytes {
		return s
	}

	return truncate.Prefix(s, maxBytes-len(ellipsis)) + ellipsis
}
