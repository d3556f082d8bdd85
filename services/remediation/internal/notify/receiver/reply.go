package receiver

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/notification/event"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// pageDelay is the time after the end of an alert in which its page may still appear.
const pageDelay = time.Minute

// Pager is a service that has the pages of the alerts of another system. Its methods never create a page.
type Pager interface {
	// FindPages returns the ID of the page of each alert that has one, by the ID of the alert. After an error, it returns the pages so far.
	FindPages(context.Context, []*diagnosisv1.Alert) (map[string]string, error)
	// Reply adds an event of the type AlertDiagnosed to a page, or replaces the earlier reply for its alert. It returns false if the page
	// has the reply for another alert, or is gone.
	Reply(ctx context.Context, page string, e event.Event) (bool, error)
}

// Pager returns the API of a receiver whose kind replies.
func (c Client) Pager(r Receiver) Pager {
	if r.Kind == PagerDuty {
		return c.pagerDuty(r)
	}

	return c.slackChannel(r)
}

// mayBePageTime reports whether a page that was created at a time is not from a later firing of an alert.
func mayBePageTime(a *diagnosisv1.Alert, created time.Time) bool {
	switch end := a.GetEndTime(); {
	case end == nil:
		return true
	case a.GetExpired():
		return created.Before(end.AsTime())
	default:
		return created.Before(end.AsTime().Add(pageDelay))
	}
}
