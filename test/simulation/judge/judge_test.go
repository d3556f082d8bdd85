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
		assert.Equal(t, holds, len(resultOf(t, "at 1m orders fails\nexpect "+line, incident).Violations()) == 0, line)
		assert.Equal(t, !holds, len(resultOf(t, "at 1m orders fails\npending "+line, incident).Violations()) == 0, line)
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
