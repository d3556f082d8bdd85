package rules

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"pgregory.net/rapid"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestMatchAgreesWithRegexp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pattern := rapid.StringMatching(`[a/{*]{0,5}`).Draw(t, "pattern")
		text := rapid.StringMatching(`[a/{]{0,5}`).Draw(t, "text")
		reference := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + "$")

		require.Equal(t, reference.MatchString(text), Match(pattern, text))
	})
}

func TestFirstRuleThatSetsAnOutputWins(t *testing.T) {
	list, _, err := Parse([]byte(`rules:
- {environment: stag*, importance: low}
- {route: "/orders/{id}", importance: critical, team: orders}
- {namespace: shop, service: web, team: web}`))
	require.NoError(t, err)

	for target, want := range map[Target][2]Setting{
		{Environment: "staging", Route: "GET /orders/{id}"}:                      {{Low, 1}, {"orders", 2}},
		{Route: "GET /orders/{id}", Criticality: Low}:                            {{Critical, 2}, {"orders", 2}},
		{Service: "web", ServiceNamespace: "shop", Criticality: Medium}:          {{Medium, 0}, {"web", 3}},
		{Service: "web", KubernetesNamespace: "shop"}:                            {{}, {"web", 3}},
		{Service: "web", Route: "GET /orders/{id}/items", Criticality: "tier-1"}: {},
	} {
		require.Equal(t, want, [2]Setting{list.Importance(target), list.Team(target)}, target)
	}
}

func TestOnlyARuleWithALogPatternMakesALogPage(t *testing.T) {
	list, _, err := Parse([]byte(`rules:
- {service: mail, importance: critical}
- {log: "*greylisted*", importance: low}
- {service: mail, log: "*denied*", importance: high}
- {log: "*disk full*", importance: critical}`))
	require.NoError(t, err)

	for message, want := range map[string]diagnosisv1.Severity{
		"# Relay access denied": diagnosisv1.Severity_SEVERITY_WARNING,
		"denied: greylisted":    diagnosisv1.Severity_SEVERITY_INFO,
		"queue: disk full":      diagnosisv1.Severity_SEVERITY_CRITICAL,
		"unknown recipient":     diagnosisv1.Severity_SEVERITY_INFO,
	} {
		require.Equal(t, want, list.LogSeverity(Target{Service: "mail"}, message), message)
	}

	require.Equal(t, diagnosisv1.Severity_SEVERITY_INFO, list.LogSeverity(Target{Service: "web"}, "# Relay access denied"))
	require.Zero(t, list.Importance(Target{Service: "web", Route: "GET /"}), "a rule for logs does not apply to requests")
}

func TestWarningsNameSettingsThatNeverApply(t *testing.T) {
	const importance = "The importance of rule 2 never applies, because rule 1 sets it first. Put the more specific rule first."

	for text, want := range map[string][]string{
		`[{service: "*", importance: low}, {route: /pay, importance: critical, team: pay}]`: {importance},
		`[{service: "shop-*", importance: low}, {service: "shop-a*", importance: high}]`:    {importance},
		`[{route: /pay, importance: low}, {route: POST /pay, importance: high}]`:            {importance},
		`[{log: "*full*", importance: low}, {log: "*disk full*", importance: high}]`:        {importance},
		`[{route: /pay, importance: critical}, {service: "*", importance: low}]`:            nil,
		`[{service: shop, importance: low}, {service: "shop*", importance: high}]`:          nil,
		`[{team: platform}, {route: /pay, importance: critical}]`:                           nil,
		`[{service: "*", importance: low}, {log: "*disk full*", importance: high}]`:         nil,
	} {
		list, _, err := Parse([]byte("rules: " + text))
		require.NoError(t, err)
		require.Equal(t, want, list.Warnings(), text)
	}
}

func TestParseNamesTheInvalidField(t *testing.T) {
	for text, want := range map[string]string{
		"":                                    "rules is required",
		"rules:":                              "rules is required",
		"- team: a":                           "must be a mapping",
		"rules: []\n---\nrules: []":           "only one YAML document",
		"rules:\n- {env: a, team: b}":         "line 2: env: unknown field",
		"rules: [{team: a}, {service: b}]":    "rule 2: importance or team is required",
		"rules: [{importance: urgent}]":       "importance must be one of",
		"rules: [{log: a, team: b}]":          "log cannot be combined",
		"rules: [{log: 5a, importance: low}]": "log cannot match",
		"rules: [{team: 'a '}]":               "team must not have",
		"rules: [{team: " + strings.Repeat("a", 257) + "}]": "team must be at most 256 bytes",
	} {
		_, _, err := Parse([]byte(text))
		require.ErrorContains(t, err, want)
	}

	_, etag, err := Parse([]byte(`{"rules": [], "etag": "e1"}`))
	require.NoError(t, err)
	require.Equal(t, "e1", etag)
}

func TestEmptyValueDoesNotMatchEverything(t *testing.T) {
	for _, value := range []string{"", `""`, "null"} {
		_, _, err := Parse([]byte("rules:\n  - service: " + value + "\n    importance: low\n"))
		require.ErrorContains(t, err, "line 2: service: has an empty value")
	}

	want := List{{Service: "orders", Importance: "low"}}
	response, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(&diagnosisv1.GetRulesResponse{Rules: want, Etag: want.ETag()})
	require.NoError(t, err)

	got, etag, err := Parse(response)
	require.NoError(t, err)
	require.Equal(t, etag, got.ETag())
}

func TestUnquotedRouteGetsItsLineAndAdvice(t *testing.T) {
	_, _, err := Parse([]byte("rules:\n  - {route: /orders/{id}, importance: low}\n"))
	require.Regexp(t, "^line 2: .*quote a value that contains {", err)
}

func TestLoweringEverythingNeedsAWildcard(t *testing.T) {
	checkout := Target{Service: "web", Route: "POST /checkout"}

	for _, importance := range []string{Low, Medium} {
		omitted := List{{Importance: importance, Team: "platform"}}
		require.ErrorContains(t, omitted.Validate(nil), `to lower every incident, set service to "*"`)

		// Such a rule may have been stored.
		require.NoError(t, append(List{{Service: "web", Team: "web"}}, omitted...).Validate(omitted))
		require.Equal(t, Setting{}, omitted.Importance(checkout))
		require.Equal(t, Setting{Value: "platform", Rule: 1}, omitted.Team(checkout))
		require.Len(t, omitted.Warnings(), 1)
		require.Contains(t, omitted.Warnings()[0], "importance of rule 1 does not apply")

		explicit := List{{Service: "*", Importance: importance}}
		require.NoError(t, explicit.Validate(nil))
		require.Equal(t, Setting{Value: importance, Rule: 1}, explicit.Importance(checkout))
	}
}
