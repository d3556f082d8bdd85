package receiver

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/slack-go/slack"

	"github.com/triflow/triflow/pkg/notification/event"
)

const (
	// markerPrefix begins the ID of the first block of Triflow's messages. The rest is the ID of the event, by which
	// a message is recognized if the process has ended before it could record the delivery.
	markerPrefix = "triflow:"
	// clockTolerance is the time by which Slack's clock may differ.
	clockTolerance = time.Minute
	// optionalCallTimeout limits a search for a duplicate and an edit, because pages wait for them.
	optionalCallTimeout = 2 * time.Second
	// maxRetryAfter limits the delay that Slack can request.
	maxRetryAfter = 5 * time.Minute
)

var (
	slackErrorCode = regexp.MustCompile(`^[a-z_]{1,64}$`)

	// rejectedCodes are the errors of Slack that a retry cannot avoid, and goneCodes the errors for a deleted message.
	rejectedCodes = []string{"invalid_blocks", "invalid_blocks_format", "msg_too_long", "msg_blocks_too_long", "no_text", "edit_window_closed", "cant_update_message"}
	goneCodes     = []string{"thread_not_found", "message_not_found"}
)

func markerOf(eventID string) string { return markerPrefix + eventID }

// slackChannel implements Pager.
type slackChannel struct {
	Client
	receiver Receiver
	api      *slack.Client
}

func (c Client) slackChannel(r Receiver) slackChannel {
	client := c.httpClient()
	client.Timeout = requestTimeout

	api := slack.New(r.Token, slack.OptionHTTPClient(client), slack.OptionAPIURL(strings.TrimRight(r.URL.String(), "/")+"/"))

	return slackChannel{Client: c, receiver: r, api: api}
}

// Attempt is what is known about the earlier deliveries to a SlackChannel.
type Attempt struct {
	// Thread is the timestamp of the message of the incident, or "".
	Thread string
	// PageDelay is the delay with which that message was posted.
	PageDelay event.Delay
	// IsRetry is true if the channel may already have the event.
	IsRetry bool
}

// SendInThread sends an event to a SlackChannel. An update becomes a reply in the thread of its
// incident, whose first message is edited. It returns the thread for further updates.
//
// Only a failure to post is an error. If the channel cannot be read, a retry may post a duplicate.
func (c Client) SendInThread(ctx context.Context, r Receiver, e event.Event, attempt Attempt) (string, error) {
	channel, m := c.slackChannel(r), c.newMessage(ctx, e)

	// If the thread is deleted or locked, the update goes to the channel.
	if attempt.Thread != "" && e.Type != event.Opened {
		if thread, err := channel.update(ctx, m, attempt); !IsRefused(err) {
			return thread, err
		}
	}

	var (
		posted string
		err    error
	)

	if attempt.IsRetry {
		posted = channel.findDuplicate(ctx, m, "")
	}
	if posted == "" {
		posted, err = channel.post(ctx, marked(m.slack(), e.ID))
	}

	if e.Type != event.Opened {
		return "", err
	}

	return posted, err
}

// test posts a test, and checks that the channel can be read.
func (s slackChannel) test(ctx context.Context, e event.Event) error {
	if _, err := s.post(ctx, marked(s.newMessage(ctx, e).slack(), e.ID)); err != nil {
		return err
	}
	if _, err := s.history(ctx, s.Now()); err != nil {
		return fmt.Errorf("the test was posted, but the channel cannot be read, so alerts get no replies: %w", err)
	}

	return nil
}

// update replies in the thread of an incident, and makes its first message current. It returns the
// thread, or "" if the first message was deleted.
func (s slackChannel) update(ctx context.Context, m message, attempt Attempt) (string, error) {
	thread := attempt.Thread

	if !attempt.IsRetry || s.findDuplicate(ctx, m, thread) == "" {
		options := []slack.MsgOption{slack.MsgOptionTS(thread)}

		// A thread notifies only its followers.
		if m.Type == event.Escalated || m.Type == event.PlanWorsened {
			options = append(options, slack.MsgOptionBroadcast())
		}

		if _, err := s.post(ctx, marked(m.slack(), m.ID), options...); err != nil {
			return thread, err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, optionalCallTimeout)
	defer cancel()

	m.Delay = attempt.PageDelay

	err := s.edit(ctx, thread, marked(m.slackIncident(), m.Incident.ID))
	if isGone(err) {
		return "", nil
	}
	if err != nil {
		s.Log.Warn("failed to edit the Slack message of an incident", "receiver", s.receiver.Name, "incident", m.Incident.ID, "error", err)
	}

	return thread, nil
}

// findDuplicate returns the timestamp of the message that an earlier attempt has posted in a thread,
// or in the channel if thread is "". It returns "" if there is none, or if Slack does not say.
func (s slackChannel) findDuplicate(ctx context.Context, m message, thread string) string {
	ctx, cancel := context.WithTimeout(ctx, optionalCallTimeout)
	defer cancel()

	var (
		earlier []postedMessage
		err     error
	)

	if thread == "" {
		earlier, err = s.history(ctx, m.Time.Add(-clockTolerance))
	} else {
		earlier, err = s.replies(ctx, thread)
	}

	if err != nil {
		s.Log.Warn("failed to read the Slack channel, so a message may appear twice", "receiver", s.receiver.Name, "error", err)
	}

	return findMarked(earlier, markerOf(m.ID))
}

// post posts a message. If Slack rejects its blocks, it posts only the text.
func (s slackChannel) post(ctx context.Context, m slackMessage, options ...slack.MsgOption) (timestamp string, err error) {
	options = append(options, slack.MsgOptionText(m.Text, false), slack.MsgOptionDisableLinkUnfurl())

	_, timestamp, err = s.api.PostMessageContext(ctx, s.receiver.Address, append(options, slack.MsgOptionBlocks(m.Blocks...))...)
	if IsRejected(slackError(err)) {
		_, timestamp, err = s.api.PostMessageContext(ctx, s.receiver.Address, options...)
	}

	return timestamp, slackError(err)
}

func (s slackChannel) edit(ctx context.Context, timestamp string, m slackMessage) error {
	_, _, _, err := s.api.UpdateMessageContext(ctx, s.receiver.Address, timestamp, slack.MsgOptionText(m.Text, false), slack.MsgOptionBlocks(m.Blocks...))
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
