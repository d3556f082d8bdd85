package notify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
)

const (
	replyInterval = 5 * time.Second
	// replyWindow is the time after its analysis in which the facts of an alert are sent. Its page may wait for a group_interval.
	replyWindow = time.Hour
	// searchBackoff is the ratio between the time for which a page has been sought and the pause before the next search.
	searchBackoff = 8
	// maxPagerDutySearches limits the alerts of one round to a third of PagerDuty's 960 requests per minute.
	maxPagerDutySearches = 25
	// unmatchedDelay is the time after which a group without a page is shown. It is twice the default group_wait.
	unmatchedDelay = time.Minute
	maxUnmatched   = 20
	alertPageSize  = 200
)

// reply records that a receiver has had the facts of an alert.
type reply struct {
	// Page is the message or incident that has the reply. It is empty if the reply cannot be edited.
	Page string `json:",omitempty"`
	// Analysis is the time of the analysis that was sent.
	Analysis time.Time
}

// replies has the replies of one receiver by alert ID.
type replies map[string]reply

// search is the state of the search for the page of an alert.
type search struct {
	start, last time.Time
	// lastMiss is the time of the last search that found no page.
	lastMiss time.Time
	page     string
}

// replier sends the facts of one tenant's alerts to one receiver. It is not safe for concurrent use.
type replier struct {
	*Notifier
	receiver receiver.Receiver
	outbox   *outbox
	searches map[string]*search // by alert ID
}

// replyToAlerts serves a receiver that selects the alerts of other systems, until ctx is done.
func (n *Notifier) replyToAlerts(ctx context.Context, r receiver.Receiver) {
	retry := newBackOff()
	repliers := map[string]*replier{}

	for range ctxtime.Ticks(ctx, replyInterval) {
		if err := n.replyOnce(ctx, r, repliers); err == nil {
			retry.Reset()
		} else if ctx.Err() == nil {
			delay := retryDelay(retry, err)
			n.deps.Log.Warn("failed to send the facts of alerts", "receiver", r.Name, "retry_in", delay, "error", err)
			_ = ctxtime.Sleep(ctx, delay) // the loop checks ctx
		}
	}
}

// replyOnce sends what is due in each tenant, and adds new tenants to repliers.
func (n *Notifier) replyOnce(ctx context.Context, r receiver.Receiver, repliers map[string]*replier) error {
	listCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	tenants, err := n.deps.Diagnosis.ListTenants(listCtx, &diagnosisv1.ListTenantsRequest{})

	for _, id := range tenants.GetAlertTenants() {
		if !r.Accepts(id) {
			continue
		}

		if repliers[id] == nil {
			o, err := n.openOutbox(id)
			if err != nil {
				return err
			}

			repliers[id] = &replier{Notifier: n, receiver: r, outbox: o}
		}

		err = errors.Join(err, repliers[id].step(tenant.NewContext(ctx, id)))
	}

	return err
}

// step looks for the pages of recent alerts, and sends their facts. It stops at a failure, unless that may concern only one page.
func (p *replier) step(ctx context.Context) error {
	alerts, err := p.listAlerts(ctx, &diagnosisv1.ListAlertsRequest{AnalyzedAfter: timestamppb.New(p.deps.Now().Add(-replyWindow))})
	if err != nil {
		return err
	}

	sent := p.outbox.replies(p.receiver.Name)

	// An alert that is analyzed late, as after an outage, must not be sent again.
	maps.DeleteFunc(sent, func(_ string, r reply) bool { return p.deps.Now().Sub(r.Analysis) > 24*replyWindow })

	if p.receiver.Kind.Replies() {
		err = p.findPages(ctx, alerts, sent)
	}

	due := slices.DeleteFunc(alerts, func(a *diagnosisv1.Alert) bool { return !p.isDue(a, sent) })

	waiting := len(due)

	for _, a := range due {
		if err != nil && !receiver.IsRefused(err) {
			break
		}

		if sendErr := p.send(ctx, a, sent); sendErr != nil {
			err = sendErr
		} else {
			waiting--
		}
	}

	p.outbox.updateStatus(p.receiver.Name, func(s *deliveryStatus) {
		s.waitingReplies = int64(waiting)
		if receiver.IsRefused(err) {
			s.err = err
		}
	})

	return err
}

// listAlerts returns all pages of a request.
func (p *replier) listAlerts(ctx context.Context, req *diagnosisv1.ListAlertsRequest) (all []*diagnosisv1.Alert, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	req.PageSize = alertPageSize

	for {
		page, err := p.deps.Alerts.ListAlerts(ctx, req)
		if err != nil {
			return nil, fmt.Errorf("list alerts: %w", err)
		}

		all = append(all, page.GetAlerts()...)

		if req.PageToken = page.GetNextPageToken(); req.GetPageToken() == "" {
			return all, nil
		}
	}
}

// findPages searches for the pages of the alerts that have no reply, less often as time passes.
func (p *replier) findPages(ctx context.Context, alerts []*diagnosisv1.Alert, sent replies) error {
	now := p.deps.Now()
	previous := p.searches
	p.searches = map[string]*search{}

	var missing []*diagnosisv1.Alert

	for _, a := range alerts {
		if _, isSent := sent[a.GetId()]; isSent {
			continue
		}

		s := previous[a.GetId()]
		if s == nil {
			s = &search{start: now}
		}

		p.searches[a.GetId()] = s

		if isDue := now.Sub(s.last) >= now.Sub(s.start)/searchBackoff; isDue && s.page == "" {
			missing = append(missing, a)
		}
	}

	if p.receiver.Kind == receiver.PagerDuty {
		missing = slices.DeleteFunc(missing, func(a *diagnosisv1.Alert) bool { return len(receiver.PagerDutyGroups(a)) == 0 })

		slices.SortStableFunc(missing, func(a, b *diagnosisv1.Alert) int {
			return p.searches[a.GetId()].last.Compare(p.searches[b.GetId()].last)
		})
		missing = missing[:min(len(missing), maxPagerDutySearches)]
	}

	if len(missing) == 0 {
		return nil
	}

	pages, err := p.client.Pager(p.receiver).FindPages(ctx, missing)

	for _, a := range missing {
		s := p.searches[a.GetId()]
		s.page = pages[a.GetId()]

		if err == nil {
			s.last = now
		}
		if err == nil && s.page == "" {
			s.lastMiss = now
		}
	}

	p.outbox.updateStatus(p.receiver.Name, func(s *deliveryStatus) {
		s.err = err
		if err == nil && p.receiver.Kind == receiver.PagerDuty {
			s.unmatched = p.unmatched(s.unmatched, missing)
		}
	})

	return err
}

// unmatched returns the groups without a page, latest first, given the known ones and the alerts of the latest search.
func (p *replier) unmatched(known []*remediationv1.UnmatchedGroup, searched []*diagnosisv1.Alert) []*remediationv1.UnmatchedGroup {
	groups := slices.Clone(known)

	for _, a := range slices.Backward(searched) {
		s := p.searches[a.GetId()]

		for _, g := range receiver.PagerDutyGroups(a) {
			isGroup := func(u *remediationv1.UnmatchedGroup) bool { return u.GetKey() == g.GetKey() }

			if s.page != "" {
				groups = slices.DeleteFunc(groups, isGroup)
			} else if s.last.Sub(s.start) >= unmatchedDelay && !slices.ContainsFunc(groups, isGroup) {
				groups = slices.Insert(groups, 0, &remediationv1.UnmatchedGroup{Key: g.GetKey(), AlertId: a.GetId(), AlertName: a.GetName()})
			}
		}
	}

	return groups[:min(len(groups), maxUnmatched)]
}

// isDue reports whether an alert needs its first message, which requires a notable fact, or an edit of its reply.
func (p *replier) isDue(a *diagnosisv1.Alert, sent replies) bool {
	earlier, isSent := sent[a.GetId()]

	switch {
	case a.GetReportId() == "":
		return false
	case isSent:
		return earlier.Page != "" && !earlier.Analysis.Equal(a.GetAnalysisTime().AsTime())
	case !slices.ContainsFunc(a.GetDifference().GetFacts(), (*diagnosisv1.Fact).GetNotable):
		return false
	case p.receiver.Kind.Replies():
		return p.searches[a.GetId()].page != ""
	default:
		return p.receiver.Selector.MatchesAlert(a)
	}
}

// send makes one attempt to deliver the facts of an alert, and stores the result.
func (p *replier) send(ctx context.Context, a *diagnosisv1.Alert, sent replies) error {
	withReport, err := p.listAlerts(ctx, &diagnosisv1.ListAlertsRequest{Id: a.GetId()})
	if err != nil || len(withReport) == 0 || withReport[0].GetReport() == nil { // it may have been deleted
		return err
	}

	a = withReport[0]
	r := p.receiver
	e := event.Event{ID: "alert-" + tenant.FromContext(ctx) + "-" + a.GetId(), Type: event.AlertDiagnosed, Time: a.GetAnalysisTime().AsTime(), Alert: event.SummarizeAlert(a)}
	result := reply{Page: sent[a.GetId()].Page, Analysis: e.Time}

	if s := p.searches[a.GetId()]; s != nil {
		result.Page = s.page

		// The time in which there was no page to reply to is no delay. The page may have appeared just before the next search.
		if s.lastMiss.After(e.Time) {
			e.CreateTime = s.lastMiss.Add(s.lastMiss.Sub(s.start) / (searchBackoff - 1))
		}
	}

	e.Delay = e.DelayAt(p.deps.Now())

	isEditable := false

	if r.Kind.Replies() {
		isEditable, err = p.client.Pager(r).Reply(ctx, result.Page, e)
	} else {
		err = p.client.Send(ctx, r, e)
	}

	p.outbox.recordAttempt(r.Name, 0, p.deps.Now(), err)
	p.metrics.countRequest(ctx, r.Name, err)

	// PagerDuty also rejects a note whose author is unknown, which the configuration can fix.
	if receiver.IsRejected(err) && r.Kind != receiver.PagerDuty {
		p.reportDropped(ctx, r, "rejected", 1)
	} else if err != nil {
		return err
	}

	if !isEditable {
		result.Page = ""
	}

	sent[a.GetId()] = result

	return p.outbox.setReplies(r.Name, sent)
}
