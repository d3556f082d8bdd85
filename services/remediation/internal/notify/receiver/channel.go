package receiver

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/slack-go/slack"

	"github.com/triflow/triflow/pkg/notification/event"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// markerPrefix begins the ID of the first block of Triflow's messages. The rest is the ID of the event, by which
	// a message is recognized if the process has ended before it could record the delivery.
	markerPrefix = "triflow:"
	// clockTolerance is the time by which Slack's clock may differ.
	clockTolerance = time.Minute
	// maxPageAge limits the history that is searched for the page of an alert.
	maxPageAge = 2 * time.Hour
	// A search reads at most maxHistoryPages of historyPageSize messages.
	historyPageSize = 200
	maxHistoryPages = 5
	// maxRetryAfter limits the delay that Slack can request.
	maxRetryAfter = 5 * time.Minute
)

var (
	// fingerprintLink matches the link by which a user's template marks the page of an alert.
	fingerprintLink = regexp.MustCompile(`/alerts\?[^\s"]*?fingerprint=([[:alnum:]]+)`)
	slackErrorCode  = regexp.MustCompile(`^[a-z_]{1,64}$`)

	// rejectedCodes are the errors of Slack that a retry cannot avoid, and goneCodes the errors for a deleted message.
	rejectedCodes = []string{"invalid_blocks", "invalid_blocks_format", "msg_too_long", "msg_blocks_too_long", "no_text", "edit_window_closed", "cant_update_message"}
	goneCodes     = []string{"thread_not_found", "message_not_found"}
)

func markerOf(eventID string) string { return markerPrefix + eventID }

// slackChannel implements Pager.
type slackChannel struct {
	Client
	api *slack.Client
	id  string
}

func (c Client) slackChannel(r Receiver) slackChannel {
	client := c.httpClient()
	client.Timeout = requestTimeout

	api := slack.New(r.Token, slack.OptionHTTPClient(client), slack.OptionAPIURL(strings.TrimRight(r.URL.String(), "/")+"/"))

	return slackChannel{Client: c, api: api, id: r.Address}
}

// SendInThread sends an event to a SlackChannel, unless the channel already has it. thread is the message of the incident, or "".
// An update becomes a reply in that thread, and the message is edited. It returns the thread for further updates.
func (c Client) SendInThread(ctx context.Context, r Receiver, e event.Event, thread string) (string, error) {
	channel, m := c.slackChannel(r), c.newMessage(ctx, e)

	if thread != "" && e.Type != event.Opened {
		if err := channel.update(ctx, m, thread); !isGone(err) {
			return thread, err
		}
	}

	earlier, err := channel.history(ctx, e.Time.Add(-clockTolerance))
	if err != nil {
		return "", err
	}

	posted := findMarked(earlier, markerOf(e.ID))
	if posted == "" {
		posted, err = channel.post(ctx, marked(m.slack(), e.ID))
	}

	if e.Type != event.Opened {
		return "", err
	}

	return posted, err
}

// update replies in the thread of an incident, and makes its first message current.
func (s slackChannel) update(ctx context.Context, m message, thread string) error {
	replies, err := s.replies(ctx, thread)
	if err != nil {
		return err
	}

	if findMarked(replies, markerOf(m.ID)) == "" {
		options := []slack.MsgOption{slack.MsgOptionTS(thread)}

		// A thread notifies only its followers.
		if m.Type == event.Escalated || m.Type == event.PlanWorsened {
			options = append(options, slack.MsgOptionBroadcast())
		}

		if _, err := s.post(ctx, marked(m.slack(), m.ID), options...); err != nil {
			return err
		}
	}

	return s.edit(ctx, thread, marked(m.slackIncident(), m.Incident.ID))
}

// FindPages reads the history once, and returns for each alert the first message of an app since its start that links to it.
func (s slackChannel) FindPages(ctx context.Context, alerts []*diagnosisv1.Alert) (map[string]string, error) {
	oldest := s.Now()

	for _, a := range alerts {
		if start := a.GetFocusTime().AsTime(); start.Before(oldest) {
			oldest = start
		}
	}

	if limit := s.Now().Add(-maxPageAge); oldest.Before(limit) {
		oldest = limit
	}

	messages, err := s.history(ctx, oldest)
	if err != nil {
		return nil, err
	}

	byFingerprint := map[string][]string{}

	for _, m := range slices.Backward(messages) {
		for _, fingerprint := range linkedFingerprints(m) {
			byFingerprint[fingerprint] = append(byFingerprint[fingerprint], m.Timestamp)
		}
	}

	pages := map[string]string{}

	for _, a := range alerts {
		for _, timestamp := range byFingerprint[a.GetFingerprint()] {
			if t := parseSlackTime(timestamp); !t.Before(a.GetFocusTime().AsTime()) && mayBePageTime(a, t) {
				pages[a.GetId()] = timestamp
				break
			}
		}
	}

	return pages, nil
}

// linkedFingerprints returns the alerts to which a message of another app links, in any of its fields.
func linkedFingerprints(m slack.Message) (fingerprints []string) {
	if m.BotID == "" || strings.HasPrefix(firstBlockID(m), markerPrefix) {
		return nil
	}

	fields, _ := json.Marshal(m) // it was decoded from JSON

	for _, match := range fingerprintLink.FindAllSubmatch(fields, -1) {
		fingerprints = append(fingerprints, string(match[1]))
	}

	return fingerprints
}

// Reply implements Pager.
func (s slackChannel) Reply(ctx context.Context, page string, e event.Event) (bool, error) {
	replies, err := s.replies(ctx, page)
	reply := s.newMessage(ctx, e).slack()

	switch own := findMarked(replies, markerOf(e.ID)); {
	case err != nil:
	case own != "":
		err = s.edit(ctx, own, reply)
	case slices.ContainsFunc(replies, func(m slack.Message) bool { return strings.HasPrefix(firstBlockID(m), markerPrefix) }):
		return false, nil
	default:
		_, err = s.post(ctx, reply, slack.MsgOptionTS(page))
	}

	if isGone(err) {
		return false, nil
	}

	return err == nil, err
}

// history returns the latest messages since a time, latest first.
func (s slackChannel) history(ctx context.Context, oldest time.Time) (all []slack.Message, err error) {
	// Without an upper bound, Slack would return the oldest page first.
	query := &slack.GetConversationHistoryParameters{
		ChannelID: s.id, Limit: historyPageSize,
		Oldest: strconv.FormatInt(oldest.Unix(), 10), Latest: strconv.FormatInt(s.Now().Add(clockTolerance).Unix(), 10),
	}

	for range maxHistoryPages {
		page, err := s.api.GetConversationHistoryContext(ctx, query)
		if err != nil {
			return nil, slackError(err)
		}

		all = append(all, page.Messages...)

		if query.Cursor = page.ResponseMetaData.NextCursor; query.Cursor == "" {
			break
		}
	}

	return all, nil
}

// replies returns the messages of a thread, without its first.
func (s slackChannel) replies(ctx context.Context, thread string) (all []slack.Message, err error) {
	query := &slack.GetConversationRepliesParameters{ChannelID: s.id, Timestamp: thread, Limit: historyPageSize}

	for range maxHistoryPages {
		page, _, cursor, err := s.api.GetConversationRepliesContext(ctx, query)
		if err != nil {
			return nil, slackError(err)
		}

		all = append(all, page...)

		if query.Cursor = cursor; cursor == "" {
			break
		}
	}

	return slices.DeleteFunc(all, func(m slack.Message) bool { return m.Timestamp == thread }), nil
}

func (s slackChannel) post(ctx context.Context, m slackMessage, options ...slack.MsgOption) (timestamp string, err error) {
	options = append(options, slack.MsgOptionText(m.Text, false), slack.MsgOptionBlocks(m.Blocks...), slack.MsgOptionDisableLinkUnfurl())
	_, timestamp, err = s.api.PostMessageContext(ctx, s.id, options...)

	return timestamp, slackError(err)
}

func (s slackChannel) edit(ctx context.Context, timestamp string, m slackMessage) error {
	_, _, _, err := s.api.UpdateMessageContext(ctx, s.id, timestamp, slack.MsgOptionText(m.Text, false), slack.MsgOptionBlocks(m.Blocks...))
	return slackError(err)
}

// marked returns m with the marker of an event in its first block.
func marked(m slackMessage, eventID string) slackMessage {
	if len(m.Blocks) == 0 {
		m.Blocks = []slack.Block{sectionBlock(limitBytes(m.Text, maxSectionBytes))}
	}

	switch first := m.Blocks[0].(type) {
	case *slack.HeaderBlock:
		first.BlockID = markerOf(eventID)
	case *slack.SectionBlock:
		first.BlockID = markerOf(eventID)
	}

	return m
}

func firstBlockID(m slack.Message) string {
	if len(m.Blocks.BlockSet) == 0 {
		return ""
	}

	return m.Blocks.BlockSet[0].ID()
}

// findMarked returns the timestamp of the message with a marker, or "".
func findMarked(messages []slack.Message, marker string) string {
	for _, m := range messages {
		if firstBlockID(m) == marker {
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

// slackError converts an error of the library, which may quote the URL, to an error of this package.
func slackError(err error) error {
	if err == nil {
		return nil
	}
	if limited, ok := errors.AsType[*slack.RateLimitedError](err); ok {
		return StatusError{Code: http.StatusTooManyRequests, RetryAfter: min(limited.RetryAfter, maxRetryAfter)}
	}
	if failed, ok := errors.AsType[slack.StatusCodeError](err); ok {
		return StatusError{Code: failed.Code}
	}

	refusal, ok := errors.AsType[slack.SlackErrorResponse](err)

	switch {
	case !ok || !slackErrorCode.MatchString(refusal.Err):
		return redact(err)
	case slices.Contains(rejectedCodes, refusal.Err):
		return StatusError{Code: http.StatusBadRequest, Reason: refusal.Err}
	case slices.Contains(goneCodes, refusal.Err):
		return StatusError{Code: http.StatusNotFound, Reason: refusal.Err}
	}

	return StatusError{Code: http.StatusForbidden, Reason: refusal.Err}
}

// isGone reports whether Slack has said that a message does not exist.
func isGone(err error) bool {
	s, _ := errors.AsType[StatusError](err)
	return s.Code == http.StatusNotFound && s.Reason != ""
}
