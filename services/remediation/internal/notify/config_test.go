package notify

import (
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"
)

func TestFlagsListReceivers(t *testing.T) {
	var cfg Config
	_, err := kong.Must(&cfg).Parse([]string{"--slack=https://a/?token=x,acme=https://b/", "--slack=*=http://c"})
	require.NoError(t, err)
	require.Equal(t, "***,***,***", cfg.Slack.String())
	receivers, err := cfg.receivers()
	require.NoError(t, err)
	var got []string
	for _, r := range receivers {
		got = append(got, r.Name+"|"+r.Tenant+"|"+r.URL.String())
	}
	require.Equal(t, []string{"slack-1|default|https://a/?token=x", "slack-2|acme|https://b/", "slack-3|*|http://c"}, got)
}

func TestValidateNamesSettingButNotValue(t *testing.T) {
	for want, cfg := range map[string]Config{
		"notify-slack: entry 2":                 {Slack: URLs{"http://a", "http://a/%hunter2"}},
		"notify-alertmanager: entry 1":          {Alertmanager: URLs{"hunter2:9093"}},
		"entry 1: min-severity must":            {Slack: URLs{"http://a#min-severity=hunter2"}},
		"entry 1: namespace must":               {Slack: URLs{"http://hunter2#namespace="}},
		"entry 1: selector must":                {Slack: URLs{"http://a#hunter2"}},
		"slack-channel: entry 1 must be the ID": {SlackChannel: []string{"#hunter2"}},
		"requires notify-slack-token":           {SlackChannel: []string{"C0123"}},
		"must be the e-mail address":            {PagerDuty: []string{"hunter2"}},
		"URL in notify-pagerduty-api":           {PagerDuty: []string{"a@example.com"}, PagerDutyToken: "hunter2", PagerDutyAPI: "hunter2"},
		"events must be incidents or":           {Slack: URLs{"http://a#events=hunter2"}},
		"does not get its own alerts":           {Alertmanager: URLs{"http://a#events=alerts"}},
		"notify-webhook-secret":                 {Webhook: URLs{"http://hunter2"}},
		"notify-external-url":                   {ExternalURL: "http://user:hunter2@a"},
	} {
		err := cfg.Validate()
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}
