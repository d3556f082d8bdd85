package receiver

import (
	"cmp"
	"context"
	"net/url"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/tenant"
)

// message is the body of a generic webhook and the source of the other formats.
type message struct {
	event.Event
	Tenant  string `json:"tenant"`
	Summary string `json:"summary"`
	Text    string `json:"text"`
	URL     string `json:"url"`

	// incidentURL is the page of the incident, or the home page if there is none.
	incidentURL string
	// fixURL is the page of Incident.Fix, if there is one.
	fixURL string
	// cluster is that of the incident, or else the default.
	cluster string
}

func (c Client) newMessage(ctx context.Context, e event.Event) message {
	e = e.Masked()
	m := message{Event: e, Tenant: tenant.FromContext(ctx), Summary: e.Summary()}
	m.cluster = cmp.Or(e.Incident.Cluster, c.Location.Cluster)

	base := strings.TrimRight(c.ExternalURL(), "/") + "/"
	query := ""
	if m.Tenant != tenant.Default {
		query = "?tenant=" + url.QueryEscape(m.Tenant)
	}

	m.incidentURL = base + query
	if e.Incident.ID != "" {
		m.incidentURL = base + "incidents/" + url.PathEscape(e.Incident.ID) + query
	}

	m.fixURL = base + "remediations/" + url.PathEscape(e.Incident.Fix.ID) + query

	m.URL = m.incidentURL
	if e.Alert.ID != "" {
		m.URL = base + "alerts?" + alertQuery(e.Alert) + strings.Replace(query, "?", "&", 1)
	}
	if e.Plan.ID != "" {
		m.URL = base + "remediations/" + url.PathEscape(e.Plan.ID) + query
	}
	return m
}

// alertQuery selects one firing of an alert.
func alertQuery(a event.Alert) string {
	return url.Values{"fingerprint": {a.Fingerprint}, "id": {a.ID}}.Encode()
}

// webhook returns the body of a generic webhook. It has the view only as text, so that the fields of the view can change.
func (m message) webhook() message {
	m.Text = m.text().String()
	m.Incident.View = event.View{}
	m.CreateTime = time.Time{}

	return m
}

func (m message) text() event.Message {
	text := event.Message{Event: m.Event, Cluster: m.cluster}
	if m.Tenant != tenant.Default {
		text.Tenant = m.Tenant
	}
	return text
}
