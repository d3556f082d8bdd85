package receiver

import (
	"regexp"
	"strings"

	"github.com/triflow/triflow/pkg/notification/event"
)

// slackEscaper keeps telemetry from injecting mentions, links or lines. Some services also parse @name
// and Markdown links, which a zero-width space prevents.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;",
	"\n", " ", "\r", " ", "\u2028", " ", "\u2029", " ",
	"@", "@\u200b", "](", "]\u200b(", "://", ":\u200b//")

// hostDot matches a dot within a word. Slack turns a bare host name into a link, unless a zero-width space follows its dots.
var hostDot = regexp.MustCompile(`\.([\pL\d])`)

// opinionAnchor identifies the second opinion on the page of an incident.
const opinionAnchor = "second-opinion"

// changeLink matches a line about a change that ends with a page of commits on a public code host. Telemetry supplies the
// address, so no other host becomes a link.
var changeLink = regexp.MustCompile(`^(Change: .* )(https://(?:github\.com|gitlab\.com|bitbucket\.org)(?:/\w[\w.-]*)+/(?:commits?|compare)/[[:xdigit:]]+(?:(?:\.{3}|%0D)[[:xdigit:]]+)?)$`)

// escapeDetail escapes a line, except for the link of a change.
func escapeDetail(line string) string {
	if match := changeLink.FindStringSubmatch(line); match != nil {
		return slackEscaper.Replace(match[1]) + "<" + match[2] + ">"
	}
	return slackEscaper.Replace(line)
}

// slack returns the body of an incoming webhook. It uses only the text field, which compatible
// services also support.
func (m message) slack() map[string]any {
	// The page of an incident also shows its plan, next to the evidence.
	link := "<" + m.incidentURL + "|Open in Triflow>"

	var text string
	if m.Type == event.Opened {
		text = "*" + slackEscaper.Replace(m.text().Headline()) + "*\n"
		for _, line := range m.text().Details() {
			text += escapeDetail(line) + "\n"
		}
	} else if m.Type == event.SecondOpinion {
		text = hostDot.ReplaceAllString(slackEscaper.Replace(m.text().Update()), ".\u200b$1") + event.Separator
		link = "<" + m.incidentURL + "#" + opinionAnchor + "|Cited facts in Triflow>"
	} else {
		text = slackEscaper.Replace(m.text().Update()) + event.Separator
	}
	return map[string]any{"text": text + link, "unfurl_links": false}
}
