package notify

import (
	"errors"
	"fmt"
	"net/mail"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/security/signature"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/remediation/internal/notify/receiver"
)

var slackChannelID = regexp.MustCompile(`^[CG][A-Z0-9]+$`)

// Config configures notifications.
type Config struct {
	Alertmanager   URLs            `name:"alertmanager" placeholder:"URL" help:"Alertmanager URLs, one for each replica. TENANT=URL selects a tenant other than default, *=URL all tenants, and a fragment such as URL#team=payments or URL#min-severity=info selects incidents."`
	Slack          URLs            `name:"slack" placeholder:"URL" help:"URLs of Slack-compatible incoming webhooks, in the form of --notify-alertmanager."`
	Webhook        URLs            `name:"webhook" placeholder:"URL" help:"URLs that receive signed JSON notifications, in the form of --notify-alertmanager."`
	WebhookSecret  settings.Secret `name:"webhook-secret" help:"Secret that signs notification webhooks in the Standard Webhooks format."`
	SlackChannel   []string        `name:"slack-channel" placeholder:"ID" help:"IDs of Slack channels that get each incident as one message with a thread, and the facts of your alerts as replies. TENANT=ID and a selector are as in --notify-alertmanager."`
	SlackToken     settings.Secret `name:"slack-token" help:"Bot token for --notify-slack-channel."`
	SlackAPI       string          `name:"slack-api" placeholder:"URL" default:"https://slack.com/api" help:"Base URL of Slack's Web API."`
	PagerDuty      []string        `name:"pagerduty" placeholder:"EMAIL" help:"E-mail address of the PagerDuty user who adds the facts of your alerts to their incidents as notes. TENANT=EMAIL is as in --notify-alertmanager."`
	PagerDutyToken settings.Secret `name:"pagerduty-token" help:"REST API key for --notify-pagerduty that can read and write incidents."`
	PagerDutyAPI   string          `name:"pagerduty-api" placeholder:"URL" default:"https://api.pagerduty.com" help:"Base URL of PagerDuty's REST API. The EU region has https://api.eu.pagerduty.com."`
	Heartbeat      bool            `name:"heartbeat" help:"Send the alert TriflowHeartbeat to Alertmanagers and generic webhooks every minute, for a dead man's switch."`
	Namespace      string          `name:"namespace" help:"Label namespace of the alerts about Triflow itself, and of incidents that have no namespace. Set it to the namespace of Triflow."`
	Cluster        string          `name:"cluster" help:"Label cluster of the alerts about Triflow itself, and of incidents whose telemetry names no cluster."`
	ExternalURL    string          `name:"external-url" placeholder:"URL" help:"URL of the web UI for links in notifications. Defaults to the gateway's address in a single process, and otherwise to http://127.0.0.1:8080."`
}

// URLs lists receivers in the form [TENANT=]URL[#SELECTOR]. A fragment is never part of a request.
type URLs []settings.Secret

// String returns a redacted, comma-separated list.
func (u URLs) String() string {
	return strings.TrimSuffix(strings.Repeat(settings.Redacted+",", len(u)), ",")
}

// Validate returns an error if c is invalid. The error contains no URL or secret.
func (c Config) Validate() error {
	isValidURL := parseHTTP(c.ExternalURL) != nil && !strings.ContainsAny(c.ExternalURL, "?#@|<> ")
	if c.ExternalURL != "" && !isValidURL {
		return errors.New("notify-external-url must be an http or https URL without credentials, query or fragment")
	}

	_, err := c.receivers()
	return err
}

// receivers returns the receivers, named by kind and position so that a corrected URL keeps its
// pending notifications.
func (c Config) receivers() ([]receiver.Receiver, error) {
	key, err := signature.ParseKey(string(c.WebhookSecret))
	if err != nil && len(c.Webhook) > 0 {
		return nil, fmt.Errorf("notify-webhook-secret: %w", err)
	}

	var all []receiver.Receiver

	for _, list := range []struct {
		kind    receiver.Kind
		entries URLs
	}{
		{receiver.Alertmanager, c.Alertmanager},
		{receiver.Slack, c.Slack},
		{receiver.SlackChannel, asEntries(c.SlackChannel)},
		{receiver.PagerDuty, asEntries(c.PagerDuty)},
		{receiver.Webhook, c.Webhook},
	} {
		for i, entry := range list.entries {
			r := receiver.Receiver{Name: fmt.Sprint(list.kind, "-", i+1), Kind: list.kind, Tenant: tenant.Default, Key: key}

			address := strings.TrimSpace(string(entry))
			if id, rest, ok := strings.Cut(address, "="); ok && (id == tenant.All || tenant.Validate(id) == nil) {
				r.Tenant, address = id, rest
			}

			address, selector, _ := strings.Cut(address, "#")

			if err := c.setDestination(&r, address); err != nil {
				return nil, fmt.Errorf("notify-%s: entry %d %w", list.kind, i+1, err)
			}

			if r.Selector, err = c.selector(r.Kind, selector); err != nil {
				return nil, fmt.Errorf("notify-%s: entry %d: %w", list.kind, i+1, err)
			}

			all = append(all, r)
		}
	}

	return all, nil
}

func asEntries(values []string) (entries URLs) {
	for _, v := range values {
		entries = append(entries, settings.Secret(v))
	}

	return entries
}

// setDestination sets the URL of a receiver, and its token and address if it uses an API. The error continues a sentence about the entry.
func (c Config) setDestination(r *receiver.Receiver, address string) error {
	var service string

	switch r.Kind {
	case receiver.SlackChannel:
		if !slackChannelID.MatchString(address) {
			return errors.New("must be the ID of a channel, such as C0123456789, and not its name; Slack shows the ID in the details of the channel")
		}

		service, r.Token, r.URL = "slack", string(c.SlackToken), parseHTTP(c.SlackAPI)
	case receiver.PagerDuty:
		if parsed, err := mail.ParseAddress(address); err != nil || parsed.Address != address {
			return errors.New("must be the e-mail address of a PagerDuty user")
		}

		service, r.Token, r.URL = "pagerduty", string(c.PagerDutyToken), parseHTTP(c.PagerDutyAPI)
	default:
		if r.URL = parseHTTP(address); r.URL == nil {
			return errors.New("must be an http or https URL, optionally preceded by TENANT= or *=")
		}

		return nil
	}

	r.Address = address
	r.Token = strings.TrimSpace(r.Token)

	switch {
	case r.Token == "":
		return fmt.Errorf("requires notify-%s-token", service)
	case r.URL == nil:
		return fmt.Errorf("requires an http or https URL in notify-%s-api", service)
	}

	return nil
}

// selector parses the fragment of an entry.
func (c Config) selector(kind receiver.Kind, fragment string) (receiver.Selector, error) {
	s, err := receiver.ParseSelector(kind, fragment)
	if err != nil {
		return receiver.Selector{}, err
	}

	// Incidents without a namespace belong to the default one, as their alerts do.
	if slices.Contains(s.Namespaces, c.Namespace) {
		s.Namespaces = append(s.Namespaces, "")
	}
	return s, nil
}

// parseHTTP returns nil unless s is an absolute HTTP or HTTPS URL.
func parseHTTP(s string) *url.URL {
	u, err := url.Parse(s)
	if err != nil || u.Hostname() == "" {
		return nil
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return nil
	}
	return u
}
