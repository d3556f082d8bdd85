package playbook

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func mustParse(t *testing.T, playbooks string) *Set {
	t.Helper()

	set, err := parse("playbooks: [" + playbooks + "]")
	require.NoError(t, err)
	return set
}

func cause(faultType knowledge.Kind) *diagnosisv1.Cause {
	return &diagnosisv1.Cause{Service: "cart", ServiceId: "cart,namespace=shop", FaultType: string(faultType), Confidence: 0.8}
}

// fixes returns the names of the matches that change the system.
func fixes(matches []Match) (names []string) {
	for _, m := range matches {
		if m.Verification != nil {
			names = append(names, m.Name)
		}
	}
	return names
}

func TestDefaultsFixOnlyFittingFaultTypes(t *testing.T) {
	restart, scale := []string{"restart-unhealthy-service"}, []string{"scale-saturated-service"}
	want := map[knowledge.Kind][]string{
		knowledge.BadDeploy: {"rollback-bad-deploy"}, knowledge.BadInstance: {"evict-bad-instance"}, knowledge.BadNode: {"cordon-bad-node"},
		knowledge.Memory: restart, knowledge.Down: restart, knowledge.CPU: scale, knowledge.Overload: scale, knowledge.ConsumerLag: scale,
	}
	set := mustParse(t, "")

	for _, f := range knowledge.Default().Faults {
		c := cause(f.Kind)
		require.Equal(t, want[f.Kind], fixes(set.Match("acme", nil, c)), f.Kind)
		c.Tied = true
		require.Empty(t, set.Match("acme", nil, c))
	}

	for _, p := range set.Playbooks() {
		require.Equal(t, remediationv1.Mode_MODE_APPROVAL, p.Mode)
	}

	boost := set.Match("acme", nil, cause(knowledge.SlowDependency))[0]
	require.Equal(t, map[string]string{"service": "cart,namespace=shop", "ratio": "1", "for": "10m"}, boost.Steps[0].GetParameters())
	require.Empty(t, mustParse(t, "{name: any, steps: [{restart: {}}]}").Match("default", nil, nil))
}

func TestConditionsAreExplained(t *testing.T) {
	c := cause(knowledge.BadDeploy)
	c.Mechanism = diagnosisv1.CauseKind_CAUSE_KIND_FAILING
	for _, tc := range []struct {
		condition string
		matched   bool
		reason    string
	}{
		{"match: {tenants: [default], mechanisms: [errors]}", true, "tenant is default; mechanism is errors"},
		{"match: {tenants: [a, b], min_confidence: 0.9}", false, "tenant is default, not a or b; confidence 0.8 is below 0.9"},
		{"match: {services: [cart]}", true, "service is cart,namespace=shop"},
		{"match: {services: ['cart,namespace=x']}", false, "service is cart,namespace=shop, not cart,namespace=x"},
		{"match: {custom_fault_types: [gc]}", false, "fault type is bad_deploy, not gc"},
		{"when: cause.confidence >= 1", false, "`cause.confidence >= 1` is false"},
		{"disabled: true", false, "disabled at f.yaml:1"},
	} {
		m := mustParse(t, "{name: a, steps: [{restart: {}}], "+tc.condition+"}").Explain("default", nil, c)[0]
		require.Equal(t, tc.reason, m.Reason)
		require.Equal(t, tc.matched, m.Matched, tc.condition)
	}
}

func TestEveryMechanismHasAFaultType(t *testing.T) {
	for n := range diagnosisv1.CauseKind_name {
		if kind := diagnosisv1.CauseKind(n); n != 0 && kind != diagnosisv1.CauseKind_CAUSE_KIND_CUSTOM {
			require.NotNil(t, knowledge.Default().Fault(knowledge.Kind(mechanism(&diagnosisv1.Cause{Mechanism: kind}))), kind)
		}
	}
}

func TestReplaceAdjustAndDisableDefaults(t *testing.T) {
	set, err := Parse([]File{{"user", []byte(`playbooks:
- {name: rollback-bad-deploy, mode: automatic, when: tenant == "default", verify: {stable_for: 2m}}
- {name: restart-unhealthy-service, disabled: true}
- {name: scale-saturated-service, match: {fault_types: [bad_deploy]}, steps: [{scale: {add: 2}}]}
`)}}, File{"demo", []byte("playbooks: [{name: demo, steps: [{restart: {}}]}]")})
	require.NoError(t, err)

	matches := set.Match("default", nil, cause(knowledge.BadDeploy))
	require.Equal(t, []string{"scale-saturated-service", "demo", "rollback-bad-deploy"}, fixes(matches))
	require.Equal(t, map[string]string{"add": "2"}, matches[0].Steps[0].GetParameters())
	require.Equal(t, remediationv1.Mode_MODE_AUTOMATIC, matches[2].Mode)
	require.Equal(t, 2*time.Minute, matches[2].Verification.GetStableFor().AsDuration())
	require.NotContains(t, fixes(set.Match("other", nil, cause(knowledge.BadDeploy))), "rollback-bad-deploy")
	require.Equal(t, []string{"demo"}, fixes(set.Match("default", nil, cause(knowledge.Memory))))
	require.Equal(t, []string{"demo"}, fixes(set.Match("default", nil, cause(knowledge.CPU))))
}

func TestErrorOrEmptyStepsStopMatching(t *testing.T) {
	c := cause(knowledge.BadDeploy)
	c.Instances = make([]string, 1000)
	for fields, want := range map[string]string{
		`steps: []`: ErrSuppressed.Error(),
		`steps: [{restart: {}}], when: 'cause.instances[1000] == ""'`:                                                      "out of bounds",
		`steps: [{restart: {}}], when: 'IsMatch(Concat(cause.instances, "` + strings.Repeat("-", 1000) + `"), "a.{99}b")'`: "limit exceeded",
	} {
		matches := mustParse(t, "{name: a, "+fields+"}").Match("default", nil, c)
		require.Len(t, matches, 1)
		require.ErrorContains(t, matches[0].Err, want)
	}
}

func TestTelemetryCannotRedirectURL(t *testing.T) {
	set := mustParse(t, `{name: a, steps: [{webhook: {url: "https://h/${cause.service}/restart?s=${cause.service}", data: {s: "${cause.service}"}}}]}`)
	for service, escaped := range map[string]string{
		"a b": "a%20b", "x/delete?all=1&y#": "x%2Fdelete%3Fall%3D1%26y%23", "%2e%2e": "%252e%252e", "@${tenant}": "%40%24%7Btenant%7D",
		"": "", "..": "", "a/../../admin": "", `..\admin`: "", "..;": "",
	} {
		m := set.Match("default", nil, &diagnosisv1.Cause{Service: service})[0]
		if escaped == "" {
			require.ErrorContains(t, m.Err, "not allowed in a URL path")
			continue
		}
		require.Equal(t, map[string]string{"url": "https://h/" + escaped + "/restart?s=" + escaped, "data.s": service}, m.Steps[0].GetParameters())
	}
}

func TestListsInConditions(t *testing.T) {
	c := cause(knowledge.BadDeploy)
	c.Instances = []string{"a", "b"}
	for condition, want := range map[string]bool{
		`cause.instances == ["a", "b"]`: true,
		`cause.instances == []`:         false,
		`incident.services == []`:       true,
		`incident.services != []`:       false,
		`ContainsValue(cause.instances, "b") and cause.instances[0] == "a" and Len(cause.instances) == 2`: true,
	} {
		m := mustParse(t, "{name: a, steps: [{restart: {}}], when: '"+condition+"'}").Explain("default", nil, c)[0]
		require.NoError(t, m.Err)
		require.Equal(t, want, m.Matched, condition)
	}
}

func TestPlaybookServesOnlyTheDefaultTenantUnlessItNamesOthers(t *testing.T) {
	const steps = "steps: [{restart: {}}]"

	for _, c := range []struct {
		fields string
		want   []string
	}{
		{fields: steps, want: []string{"default"}},
		{fields: "match: {tenants: [acme]}, " + steps, want: []string{"acme"}},
		{fields: `match: {tenants: ["*"]}, ` + steps, want: []string{"default", "acme", "other"}},
		{fields: "steps: []", want: []string{"default", "acme", "other"}},
	} {
		set := mustParse(t, "{name: a, "+c.fields+"}")

		var served []string

		for _, tenant := range []string{"default", "acme", "other"} {
			if set.Explain(tenant, nil, cause(knowledge.Down))[0].Matched {
				served = append(served, tenant)
			}
		}

		require.Equal(t, c.want, served, c.fields)
	}
}
