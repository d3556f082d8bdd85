package receiver

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/slack-go/slack"
)

// A search reads at most maxHistoryPages of historyPageSize messages.
const (
	historyPageSize = 200
	maxHistoryPages = 5
)

// postedMessage has the fields of a message in a channel that Triflow reads. The types of package
// slack reject a whole response if one message of another app has an unexpected field.
type postedMessage struct {
	Timestamp string `json:"ts"`
	BotID     string `json:"bot_id"`
	// LatestReply is the timestamp of the last message in the thread, or "".
	LatestReply string `json:"latest_reply"`
	Edited      struct {
		Timestamp string `json:"ts"`
	} `json:"edited"`
	Blocks []struct {
		ID string `json:"block_id"`
	} `json:"blocks"`

	raw []byte
}

// blockID returns the ID of the block with an index, or "".
func (m postedMessage) blockID(index int) string {
	if index >= len(m.Blocks) {
		return ""
	}

	return m.Blocks[index].ID
}

func (m postedMessage) isOwn() bool { return strings.HasPrefix(m.blockID(0), markerPrefix) }

func (m postedMessage) isFromOtherApp() bool { return m.BotID != "" && !m.isOwn() }

// history returns the messages since a time, latest first. The rest of the last page follows them.
func (s slackChannel) history(ctx context.Context, since time.Time) ([]postedMessage, error) {
	reachesSince := func(last postedMessage) bool { return parseSlackTime(last.Timestamp).Before(since) }

	return s.list(ctx, "conversations.history", url.Values{}, reachesSince)
}

// replies returns the messages of a thread, oldest first and without its parent.
func (s slackChannel) replies(ctx context.Context, thread string) ([]postedMessage, error) {
	all, err := s.list(ctx, "conversations.replies", url.Values{"ts": {thread}}, func(postedMessage) bool { return false })

	return slices.DeleteFunc(all, func(m postedMessage) bool { return m.Timestamp == thread }), err
}

// list reads the pages of a method, until isEnough returns true for the last message of a page.
func (s slackChannel) list(ctx context.Context, method string, query url.Values, isEnough func(postedMessage) bool) (all []postedMessage, err error) {
	query.Set("channel", s.receiver.Address)
	query.Set("limit", strconv.Itoa(historyPageSize))

	for range maxHistoryPages {
		page, cursor, err := s.readPage(ctx, method, query)
		if err != nil {
			return nil, err
		}

		all = append(all, page...)

		if cursor == "" || len(page) > 0 && isEnough(page[len(page)-1]) {
			break
		}

		query.Set("cursor", cursor)
	}

	return all, nil
}

func (s slackChannel) readPage(ctx context.Context, method string, query url.Values) (page []postedMessage, cursor string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.receiver.URL.JoinPath(method).String(), strings.NewReader(query.Encode()))
	if err != nil {
		return nil, "", redact(err)
	}

	req.Header.Set("Authorization", "Bearer "+s.receiver.Token)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	var response struct {
		OK       bool              `json:"ok"`
		Error    string            `json:"error"`
		Messages []json.RawMessage `json:"messages"`
		Metadata struct {
			NextCursor string `json:"next_cursor"`
		} `json:"response_metadata"`
	}

	if err := s.do(req, &response); err != nil {
		return nil, "", err
	}
	if !response.OK {
		return nil, "", slackError(slack.SlackErrorResponse{Err: response.Error})
	}

	for _, raw := range response.Messages {
		m := postedMessage{raw: raw}
		_ = json.Unmarshal(raw, &m) // a field of an unexpected type stays empty

		page = append(page, m)
	}

	return page, response.Metadata.NextCursor, nil
}

// findMarked returns the timestamp of the message with a marker, or "".
func findMarked(messages []postedMessage, marker string) string {
	for _, m := range messages {
		if m.blockID(0) == marker {
			return m.Timestamp
		}
	}

	return ""
}

// parseSlackTime returns the Unix epoch for an invalid timestamp.
func parseSlackTime(timestamp string) time.Time {
	sinceEpoch, _ := time.ParseDuration(timestamp + "s")
	return time.Unix(0, 0).Add(sinceEpoch)
}
