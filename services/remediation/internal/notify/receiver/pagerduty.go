package receiver

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/notification/event"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// noteHeading begins Triflow's notes, by which they are recognized.
	noteHeading = "Facts from Triflow\n"
	// maxKeyIncidents limits the latest incidents with one key that are read.
	maxKeyIncidents = "25"
)

// PagerDutyGroups returns the groups of an alert whose route copies a route to PagerDuty. Their receivers have that word in their names.
func PagerDutyGroups(a *diagnosisv1.Alert) (groups []*diagnosisv1.AlertGroup) {
	for _, g := range a.GetGroups() {
		if strings.Contains(strings.ToLower(g.GetReceiver()), "pagerduty") {
			groups = append(groups, g)
		}
	}

	return groups
}

// pagerDuty implements Pager with the REST API v2.
type pagerDuty struct {
	Client
	receiver Receiver
}

type pagerDutyIncident struct {
	ID         string    `json:"id"`
	Status     string    `json:"status"`
	Created    time.Time `json:"created_at"`
	LastChange time.Time `json:"last_status_change_at"`
}

type pagerDutyNote struct {
	ID      string `json:"id,omitempty"`
	Content string `json:"content"`
}

func (c Client) pagerDuty(r Receiver) pagerDuty { return pagerDuty{Client: c, receiver: r} }

// check reports whether the token can read incidents.
func (p pagerDuty) check(ctx context.Context) error {
	_, err := p.incidents(ctx, url.Values{"limit": {"1"}})
	return err
}

// FindPages returns for each alert the first incident with the key of its group that was open after its start.
func (p pagerDuty) FindPages(ctx context.Context, alerts []*diagnosisv1.Alert) (map[string]string, error) {
	pages := map[string]string{}
	byKey := map[string][]pagerDutyIncident{}

	for _, a := range alerts {
		for _, g := range PagerDutyGroups(a) {
			key := g.GetKeyHash()

			if _, isRead := byKey[key]; !isRead {
				found, err := p.incidents(ctx, url.Values{"incident_key": {key}, "date_range": {"all"}, "sort_by": {"created_at:desc"}, "limit": {maxKeyIncidents}})
				if err != nil {
					return pages, err
				}

				byKey[key] = found
			}

			for _, i := range byKey[key] {
				wasOpen := i.Status != "resolved" || i.LastChange.After(a.GetFocusTime().AsTime())
				if wasOpen && mayBePageTime(a, i.Created) {
					pages[a.GetId()] = i.ID
				}
			}
		}
	}

	return pages, nil
}

func (p pagerDuty) incidents(ctx context.Context, query url.Values) ([]pagerDutyIncident, error) {
	var out struct{ Incidents []pagerDutyIncident }

	target := p.receiver.URL.JoinPath("incidents")
	target.RawQuery = query.Encode()
	err := p.call(ctx, http.MethodGet, target, nil, &out)

	return out.Incidents, err
}

// Reply implements Pager.
func (p pagerDuty) Reply(ctx context.Context, page string, e event.Event) (bool, error) {
	var existing struct{ Notes []pagerDutyNote }

	method, target := http.MethodPost, p.receiver.URL.JoinPath("incidents", url.PathEscape(page), "notes")
	if err := p.call(ctx, http.MethodGet, target, nil, &existing); err != nil {
		return false, err
	}

	for _, note := range existing.Notes {
		if !strings.HasPrefix(note.Content, noteHeading) {
			continue
		}
		if !strings.Contains(note.Content, alertQuery(e.Alert)) {
			return false, nil
		}

		method, target = http.MethodPut, target.JoinPath(url.PathEscape(note.ID))

		break
	}

	// PagerDuty may forward a note to a chat service.
	m := p.newMessage(ctx, e)
	content := noteHeading + annotation(strings.Split(m.text().String(), "\n")...) + "\n" + m.URL
	err := p.call(ctx, method, target, map[string]pagerDutyNote{"note": {Content: content}}, nil)

	return err == nil, err
}

// call sends a request. payload and result may be nil.
func (p pagerDuty) call(ctx context.Context, method string, target *url.URL, payload, result any) error {
	var body bytes.Buffer

	if payload != nil {
		if err := json.NewEncoder(&body).Encode(payload); err != nil {
			return fmt.Errorf("encode note: %w", err)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, method, target.String(), &body)
	if err != nil {
		return redact(err)
	}

	req.Header.Set("Accept", "application/vnd.pagerduty+json;version=2")
	req.Header.Set("Authorization", "Token token="+p.receiver.Token)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("From", p.receiver.Address)

	return p.do(req, result)
}
