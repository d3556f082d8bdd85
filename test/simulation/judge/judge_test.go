package judge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/simulation/model"
	"github.com/triflow/triflow/test/simulation/scenario"
)

const system = "system 0.5/s: web -> orders -> (redis, postgres), billing -> (postgres-billing, api.pay.example)\n"

// resultOf returns the result of a scenario for incidents. Each is a list of "time kind severity verdict entity type".
func resultOf(t *testing.T, lines string, incidents ...string) *Result {
	s, err := scenario.Parse(system + lines)
	require.NoError(t, err)

	var encoded []string

	for _, incident := range incidents {
		var messages []string

		for message := range strings.SplitSeq(incident, "; ") {
			f := strings.Fields(message)

			at, err := time.ParseDuration(f[0])
			require.NoError(t, err)

			messages = append(messages, fmt.Sprintf(
				`{"time":%q,"kind":"INCIDENT_MESSAGE_KIND_%s","severity":"SEVERITY_%s","verdict":"VERDICT_%s","serviceId":%q,"faultType":%q}`,
				s.Start().Add(at).Format(time.RFC3339), f[1], f[2], f[3], f[4], f[5]))
		}

		encoded = append(encoded, `{"messages":[`+strings.Join(messages, ",")+`]}`)
	}

	r := &Result{Scenario: s, Harms: model.Truth(s)}
	require.NoError(t, r.decode([]byte(`{"incidents":[`+strings.Join(encoded, ",")+`]}`)))

	return r
}

func TestGrade(t *testing.T) {
	const (
		fault = "at 1m orders fails"
		right = "90s OPENED CRITICAL LIKELY orders errors"
	)

	for _, c := range []struct {
		lines     string
		incidents []string
		defect    string
	}{
		{fault, []string{right}, ""},
		{fault, nil, "orders fails: missed"},
		{fault, []string{"90s OPENED INFO LIKELY orders errors"}, "orders fails: missed"},
		{fault, []string{"80s OPENED INFO LIKELY web errors; 90s ESCALATED WARNING LIKELY orders errors; 99s ESCALATED CRITICAL LIKELY orders errors"}, ""},
		{fault, []string{"80s OPENED WARNING LIKELY web errors; 90s CAUSE_CHANGED WARNING LIKELY orders errors"}, "orders fails: wrong: web errors"},
		{fault, []string{"90s OPENED CRITICAL LIKELY orders down"}, "orders fails: wrong: orders down"},
		{fault, []string{"90s OPENED CRITICAL INCONCLUSIVE web errors"}, "orders fails: unknown: web errors"},
		{fault, []string{right + "; 100s RESOLVED CRITICAL LIKELY orders errors; 110s OPENED CRITICAL LIKELY orders errors"}, "extra page: orders errors"},
		{fault, []string{"30s OPENED CRITICAL LIKELY orders errors", right}, "false page: orders errors"},
		{fault + "\nat 1m billing fails", []string{"80s OPENED CRITICAL LIKELY billing errors", right}, ""},
		{"at 1m orders fails for 8s", []string{right}, ""},
		{"at 1m orders is deployed", []string{right}, "false page: orders errors"},
		{"set orders replicas=2\nat 1m orders/1 fails 100%\nat 1m orders/2 fails 100%", []string{right}, ""},
		{fault + "\nat 1m orders is deployed", []string{"90s OPENED CRITICAL LIKELY orders bad_deploy"}, ""},
		{"at 1m orders fails 4%\nat 1m orders waits 2s", []string{"90s OPENED CRITICAL LIKELY orders slow_code"}, ""},
		{"at 1m dns is down", []string{"90s OPENED CRITICAL LIKELY web dns_failure"}, ""},
	} {
		assert.Equal(t, c.defect, resultOf(t, c.lines, c.incidents...).Grade().Defect(), "%q: %q", c.lines, c.incidents)
	}
}

func TestExpectations(t *testing.T) {
	const incident = "90s OPENED WARNING LIKELY web errors; 100s CAUSE_CHANGED WARNING CONFIRMED orders errors"

	for line, holds := range map[string]bool{
		"one page":                              true,
		"no page":                               false,
		"one page within 30s: web":              true,
		"one page within 29s: web":              false,
		"one page: orders":                      false,
		"one page: * errors warning|critical":   true,
		"one page: web errors confirmed":        false,
		"two incidents":                         false,
		"never: orders":                         false,
		"never: orders down, postgres, billing": true,
		"open":                                  true,
		"resolved":                              false,
		"text: CAUSE_CHANGED":                   true,
		"no text: CAUSE_CHANGED":                false,
		"the true cause":                        false,
	} {
		r := resultOf(t, "at 1m orders fails\nexpect "+line, incident)
		assert.Equal(t, holds, r.Holds(&r.Scenario.Expectations[0]), line)
	}
}

func TestCausesAreScoredAndPagesAreTested(t *testing.T) {
	const wrongCause = "90s OPENED WARNING LIKELY web errors"

	for _, tc := range []struct {
		line, incident string
		wantFailed     string
	}{
		{line: "expect one page: web", incident: wrongCause, wantFailed: "[]"},
		{line: "expect one page: orders warning", incident: wrongCause, wantFailed: "[score]"},
		{line: "expect one page: web critical", incident: wrongCause, wantFailed: "[test score]"},
		{line: "expect one page within 10s: web", incident: wrongCause, wantFailed: "[test score]"},
		{line: "expect no page", incident: wrongCause, wantFailed: "[test]"},
		{line: "expect never: web", incident: wrongCause, wantFailed: "[test]"},
		{line: "score never: web", incident: wrongCause, wantFailed: "[score]"},
		{line: "expect the true cause", incident: wrongCause, wantFailed: "[score]"},
		{line: "expect the true cause", incident: "90s OPENED INFO LIKELY orders errors", wantFailed: "[test score]"},
		{line: "expect one page", incident: "90s OPENED WARNING CONFIRMED web errors", wantFailed: "[test]"},
	} {
		var failed []string

		for _, check := range resultOf(t, "at 1m orders fails\n"+tc.line, tc.incident).Checks() {
			if !check.Passed {
				failed = append(failed, string(check.Kind))
			}
		}

		assert.Equal(t, tc.wantFailed, fmt.Sprint(failed), "%s: %s", tc.line, tc.incident)
	}
}

func TestEntitiesAreMappedToComponents(t *testing.T) {
	s, err := scenario.Parse(system + "system billing -> kafka -> mailer, billing -> kafka-2 -> audit")
	require.NoError(t, err)

	for id, want := range map[string]string{
		"":                                   scenario.NoComponent,
		"orders,cluster=region-1":            "orders",
		"api.pay.example:443":                "api.pay.example",
		scenario.IPOf("orders", 0) + ":8080": "orders",
		"postgresql@postgres-billing":        "postgres-billing",
		"postgresql@orders":                  "postgres",
		"kafka@audit":                        "kafka-2",
		"redis@unknown":                      "redis",
		"postgresql@unknown":                 "postgresql@unknown",
	} {
		assert.Equal(t, want, componentOf(s, id), id)
	}
}
