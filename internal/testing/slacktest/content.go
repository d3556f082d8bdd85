package slacktest

import (
	"encoding/json"
	"math"
	"net/url"
	"unicode/utf8"
)

// The limits are from the references of Block Kit and the chat methods.
const (
	maxTextChars       = 40000
	maxUpdateTextChars = 4000
	maxAttachments     = 100
	maxBlocks          = 50
	maxBlockIDChars    = 255
	maxHeaderChars     = 150
	maxBlockTextChars  = 3000
	maxFields          = 10
	maxFieldChars      = 2000
	maxContextElements = 10
	maxActionElements  = 25
	maxButtonChars     = 75
)

// setContent applies the arguments text, blocks and attachments. New text without blocks removes the
// earlier blocks, whereas attachments remain until they are replaced.
func (m *Message) setContent(args url.Values) errorCode {
	var (
		blocks      []block
		attachments []object
	)

	if args.Get("text") != "" {
		m.Text = args.Get("text")
		m.Blocks = nil
	}

	if text := args.Get("blocks"); text != "" {
		if json.Unmarshal([]byte(text), &blocks) != nil {
			return "invalid_blocks_format"
		}

		m.Blocks = json.RawMessage(text)
	}

	if text := args.Get("attachments"); text != "" {
		if json.Unmarshal([]byte(text), &attachments) != nil {
			return "invalid_attachments"
		}

		m.Attachments = json.RawMessage(text)
	}

	switch {
	case args.Get("text") == "" && len(blocks)+len(attachments) == 0:
		return "no_text"
	case length(m.Text) > maxTextChars: // Slack truncates the text, which a test should notice
		return "msg_too_long"
	case len(attachments) > maxAttachments:
		return "too_many_attachments"
	case !areValid(blocks):
		return "invalid_blocks"
	}

	return ""
}

type block struct {
	Type     string
	ID       string `json:"block_id"`
	Text     textObject
	Fields   []textObject
	Elements []json.RawMessage
}

type textObject struct {
	Type string
	Text string
}

func areValid(blocks []block) bool {
	seenIDs := map[string]bool{}

	for _, b := range blocks {
		if seenIDs[b.ID] || length(b.ID) > maxBlockIDChars || !b.isValid() {
			return false
		}

		seenIDs[b.ID] = b.ID != ""
	}

	return len(blocks) <= maxBlocks
}

// isValid rejects the types of blocks that the fake does not know.
func (b block) isValid() bool {
	switch b.Type {
	case "divider":
		return true
	case "header":
		return b.Text.Type == "plain_text" && b.Text.fits(maxHeaderChars)
	case "section":
		return b.isValidSection()
	case "context":
		return areValidElements(b.Elements, maxContextElements, func(t textObject) bool { return t.fits(maxBlockTextChars) })
	case "actions":
		return areValidElements(b.Elements, maxActionElements, button.isValid)
	case "rich_text":
		return areValidElements(b.Elements, math.MaxInt, preformatted.isValid)
	default:
		return false
	}
}

func (b block) isValidSection() bool {
	for _, field := range b.Fields {
		if !field.fits(maxFieldChars) {
			return false
		}
	}

	hasOnlyFields := len(b.Fields) > 0 && b.Text == textObject{}

	return len(b.Fields) <= maxFields && (hasOnlyFields || b.Text.fits(maxBlockTextChars))
}

func areValidElements[T any](elements []json.RawMessage, limit int, isValid func(T) bool) bool {
	for _, text := range elements {
		var element T

		if json.Unmarshal(text, &element) != nil || !isValid(element) {
			return false
		}
	}

	return len(elements) > 0 && len(elements) <= limit
}

type button struct {
	Type string
	Text textObject
}

func (b button) isValid() bool {
	return b.Type == "button" && b.Text.Type == "plain_text" && b.Text.fits(maxButtonChars)
}

// preformatted is the only element of rich text that the fake knows.
type preformatted struct {
	Type     string
	Elements []json.RawMessage
}

func (p preformatted) isValid() bool {
	isText := func(t textObject) bool { return t.Type == "text" && t.Text != "" }
	return p.Type == "rich_text_preformatted" && areValidElements(p.Elements, math.MaxInt, isText)
}

func (t textObject) fits(maxChars int) bool {
	isKnown := t.Type == "plain_text" || t.Type == "mrkdwn"
	return isKnown && t.Text != "" && length(t.Text) <= maxChars
}

func length(text string) int { return utf8.RuneCountInString(text) }
