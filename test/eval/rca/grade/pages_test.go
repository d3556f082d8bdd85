package grade

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// notifying returns an incident with messages such as "110 opened critical cart", which begin with their Unix time.
func notifying(t *testing.T, start int64, messages ...string) Incident {
	const format = `{"time": %q, "kind": "INCIDENT_MESSAGE_KIND_%s", "severity": "SEVERITY_%s", "serviceId": %q, "faultType": "cpu"}`

	incident := Incident{StartTime: time.Unix(start, 0), Messages: make([]Message, len(messages))}

	for i, text := range messages {
		var seconds int64
		var kind, severity, service string

		_, err := fmt.Sscan(text, &seconds, &kind, &severity, &service)
		require.NoError(t, err)

		at := time.Unix(seconds, 0).UTC().Format(time.RFC3339)
		encoded := fmt.Sprintf(format, at, strings.ToUpper(kind), strings.ToUpper(severity), service)
		require.NoError(t, json.Unmarshal([]byte(encoded), &incident.Messages[i]))
	}
	return incident
}

func TestMatchPages(t *testing.T) {
	type counts struct {
		inTime, right                        int
		delay                                time.Duration
		repeated, falsePages, falseAllClears int
	}

	// Each fault lasts 60 s.
	one := Truth{Faults: []Fault{fault("a", 100)}}
	pair := Truth{Faults: []Fault{fault("a", 100), fault("b", 100)}}

	onNode := notifying(t, 100, "110 opened critical web")
	onNode.Causes = []Cause{{Service: "web", Node: "a", Kind: "cpu"}}

	tests := map[string]struct {
		truth     Truth
		incidents []Incident
		want      counts
	}{
		"the escalation of an info incident is its page": {
			truth: one,
			incidents: []Incident{notifying(t, 100,
				"105 opened info b", "120 escalated warning a,namespace=shop", "130 escalated critical b", "200 resolved critical b")},
			want: counts{inTime: 1, right: 1, delay: 20 * time.Second},
		},
		"a later correction does not count": {
			truth:     one,
			incidents: []Incident{notifying(t, 100, "110 opened critical b", "120 cause_changed critical a")},
			want:      counts{inTime: 1},
		},
		"info is neither a page nor an all-clear": {
			truth:     one,
			incidents: []Incident{notifying(t, 100, "110 opened info a", "130 resolved info a"), notifying(t, 500, "510 opened info a")},
		},
		"a late first page is missed, but not false": {
			truth:     one,
			incidents: []Incident{notifying(t, 100, "195 opened critical a")},
		},
		"a second incident and a late reopening are repeated": {
			truth: one,
			incidents: []Incident{
				notifying(t, 100, "140 opened critical b"),
				notifying(t, 100, "110 opened critical a", "200 resolved critical a", "600 opened critical a"),
			},
			want: counts{inTime: 1, right: 1, delay: 10 * time.Second, repeated: 2},
		},
		"a resolution during the fault is a false all-clear": {
			truth:     one,
			incidents: []Incident{notifying(t, 100, "110 opened critical a", "150 resolved critical a")},
			want:      counts{inTime: 1, right: 1, delay: 10 * time.Second, falseAllClears: 1},
		},
		"a page outside all known faults is false": {
			truth:     Truth{Faults: one.Faults, Ungraded: []Fault{fault("", 300)}},
			incidents: []Incident{notifying(t, 20, "30 opened critical a", "120 resolved critical a"), notifying(t, 300, "310 opened critical c")},
			want:      counts{falsePages: 1},
		},
		"a reopening pages for the next fault": {
			truth:     Truth{Faults: []Fault{fault("a", 100), fault("a", 170)}},
			incidents: []Incident{notifying(t, 100, "130 opened critical a", "165 resolved critical a", "180 opened critical a")},
			want:      counts{inTime: 2, right: 2, delay: 20 * time.Second},
		},
		"simultaneous faults share their pages": {
			truth:     pair,
			incidents: []Incident{notifying(t, 100, "110 opened critical b"), notifying(t, 100, "130 opened critical a")},
			want:      counts{inTime: 2, right: 2, delay: 20 * time.Second},
		},
		"one page is right for one of two simultaneous faults": {
			truth:     pair,
			incidents: []Incident{notifying(t, 100, "110 opened critical b")},
			want:      counts{inTime: 2, right: 1, delay: 10 * time.Second},
		},
		"the entity may be a node": {
			truth:     one,
			incidents: []Incident{onNode},
			want:      counts{inTime: 1, right: 1, delay: 10 * time.Second},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			pages := test.truth.MatchPages(test.incidents)
			require.Len(t, pages.First, len(test.truth.Faults))

			got := counts{inTime: pages.InTime(), repeated: len(pages.Repeated), falsePages: len(pages.False), falseAllClears: len(pages.FalseAllClears)}
			got.right, got.delay = pages.Right()
			require.Equal(t, test.want, got)
		})
	}
}
