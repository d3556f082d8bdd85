package receiver

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/slack-go/slack"

	"github.com/triflow/triflow/pkg/notification/event"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxPageAge limits the history that is searched for the page of an alert.
	maxPageAge = 2 * time.Hour
	// maxSearchedThreads limits the threads that one search reads. Slack allows about 50 reads a minute.
	maxSearchedThreads = 5
	// pageMarkerPrefix begins the ID of the second block of a reply. The rest is the ID of its page.
	pageMarkerPrefix = "triflow-page:"
)

// fingerprintLink matches the link by which a user's template marks the page of an alert.
var fingerprintLink = regexp.MustCompile(`/alerts\?[^\s"]*?fingerprint=([[:alnum:]]+)`)

// slackNotification is a notification of another app: a message, an edit (Alertmanager's
// update_message) or a reply (post_updates_to_thread).
type slackNotification struct {
	// thread is the timestamp of the message in the channel, and timestamp the time of the notification.
	thread, timestamp string
	fingerprints      []string
}

func newSlackNotification(thread string, m postedMessage) slackNotification {
	n := slackNotification{thread: thread, timestamp: cmp.Or(m.Edited.Timestamp, m.Timestamp)}

	for _, match := range fingerprintLink.FindAllSubmatch(m.raw, -1) {
		n.fingerprints = append(n.fingerprints, string(match[1]))
	}

	return n
}

// pageID returns "THREAD" for a new message, and otherwise "THREAD/TIMESTAMP".
func (n slackNotification) pageID() string {
	if n.timestamp == n.thread {
		return n.thread
	}

	return n.thread + "/" + n.timestamp
}

func (n slackNotification) isPageOf(a *diagnosisv1.Alert) bool {
	t := parseSlackTime(n.timestamp)

	return slices.Contains(n.fingerprints, a.GetFingerprint()) && !t.Before(a.GetFocusTime().AsTime()) && mayBePageTime(a, t)
}

// FindPages returns for each alert the first notification of another app since its start that links to it.
func (s slackChannel) FindPages(ctx context.Context, alerts []*diagnosisv1.Alert) (map[string]string, error) {
	since := s.Now()

	for _, a := range alerts {
		if start := a.GetFocusTime().AsTime(); start.Before(since) {
			since = start
		}
	}

	if limit := s.Now().Add(-maxPageAge); since.Before(limit) {
		since = limit
	}

	notifications, err := s.notifications(ctx, since)
	slices.SortFunc(notifications, func(a, b slackNotification) int {
		return parseSlackTime(a.timestamp).Compare(parseSlackTime(b.timestamp))
	})

	pages := map[string]string{}

	for _, a := range alerts {
		for _, n := range notifications {
			if n.isPageOf(a) {
				pages[a.GetId()] = n.pageID()
				break
			}
		}
	}

	return pages, err
}

// notifications returns the notifications since a time, and some earlier ones. After an error, it returns those so far.
func (s slackChannel) notifications(ctx context.Context, since time.Time) (all []slackNotification, err error) {
	messages, err := s.history(ctx, since)
	if err != nil {
		return nil, err
	}

	var threads []postedMessage

	for _, m := range messages {
		if !m.isFromOtherApp() {
			continue
		}

		all = append(all, newSlackNotification(m.Timestamp, m))

		if parseSlackTime(m.LatestReply).After(since) {
			threads = append(threads, m)
		}
	}

	slices.SortFunc(threads, func(a, b postedMessage) int {
		return parseSlackTime(b.LatestReply).Compare(parseSlackTime(a.LatestReply))
	})

	for _, parent := range threads[:min(len(threads), maxSearchedThreads)] {
		replies, err := s.replies(ctx, parent.Timestamp)
		if err != nil && !isGone(err) {
			return all, err
		}

		for _, m := range replies {
			if m.isFromOtherApp() {
				all = append(all, newSlackNotification(parent.Timestamp, m))
			}
		}
	}

	return all, nil
}

// Reply implements Pager.
func (s slackChannel) Reply(ctx context.Context, page string, e event.Event) (bool, error) {
	thread, _, _ := strings.Cut(page, "/")

	reply := s.newMessage(ctx, e).slack()
	if second, ok := reply.Blocks[1].(*slack.ContextBlock); ok && page != thread {
		second.BlockID = pageMarkerPrefix + page
	}

	replies, err := s.replies(ctx, thread)

	switch own := findMarked(replies, markerOf(e.ID)); {
	case err != nil:
	case own != "":
		err = s.edit(ctx, own, reply)
	case hasReplyTo(replies, thread, page):
		return false, nil
	default:
		_, err = s.post(ctx, reply, slack.MsgOptionTS(thread))
	}

	if isGone(err) {
		return false, nil
	}

	return err == nil, err
}

// hasReplyTo reports whether Triflow has replied to a page. A reply without the marker of a page is for the parent.
func hasReplyTo(replies []postedMessage, thread, page string) bool {
	for _, m := range replies {
		answered, hasMarker := strings.CutPrefix(m.blockID(1), pageMarkerPrefix)
		if !hasMarker {
			answered = thread
		}

		if m.isOwn() && answered == page {
			return true
		}
	}

	return false
}
