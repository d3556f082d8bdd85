package samplingcmd

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/sampling/policy"
)

const guide = "../../../../docs/how-to/sampling.md"

func TestSamplingGuideCommands(t *testing.T) {
	text, err := os.ReadFile(guide)
	require.NoError(t, err)
	t.Chdir(t.TempDir())

	outputs := map[string]string{}
	file := regexp.MustCompile("(?s)`([a-z-]+\\.(?:yaml|json))`[^\n`]*:\n\n```(?:yaml|json)\n(.*?)```")

	for _, m := range file.FindAllStringSubmatch(string(text), -1) {
		require.NoError(t, os.WriteFile(m[1], []byte(m[2]), 0o600))
	}

	for _, m := range regexp.MustCompile(`(?m)^triflow settings (policies (?:check|import|try) .*)$`).FindAllStringSubmatch(string(text), -1) {
		code, stdout, stderr := triflow(strings.Fields(m[1])...)
		require.Zero(t, code, "%s: %s", m[1], stderr)
		outputs[m[1]] = stdout
	}
	require.Len(t, outputs, 4)
	require.Equal(t, "4 policies, no errors\n", outputs["policies check policies.yaml"])
	require.Equal(t, `VERDICT  POLICY  TRACES  SPANS  ESTIMATED  EXAMPLE
keep     errors  1       1      1          5b8efff798038103d269b633813fc60c
drop     (none)  1       1      0          7bba9f33312b3dbb8b2c2c62bb7abe2d
kept: 1 of 2 traces, 1 spans
`, outputs["policies try errors-only.yaml traces.json"])
	require.Equal(t, `OLD   OLD POLICY  NEW   NEW POLICY  TRACES  SPANS  EXAMPLE
drop  (none)      keep  rest        1       1      7bba9f33312b3dbb8b2c2c62bb7abe2d
kept: 2 of 2 traces, 2 spans; baseline: 1 traces, 1 spans
`, outputs["policies try --baseline errors-only.yaml policies.yaml traces.json"])
	set, err := policy.Read([]byte(outputs["policies import collector.yaml"]))
	require.NoError(t, err)
	require.NotEmpty(t, set.GetPolicies())
	require.Empty(t, policy.Validate(set))
}

func TestSamplingGuidePoliciesAreValid(t *testing.T) {
	text, err := os.ReadFile(guide)
	require.NoError(t, err)

	sets := regexp.MustCompile("(?s)```yaml\n(policies:.*?)```").FindAllStringSubmatch(string(text), -1)
	require.Len(t, sets, 4)

	for _, m := range sets {
		set, err := policy.Read([]byte(m[1]))
		require.NoError(t, err)
		require.Empty(t, policy.Validate(set), m[1])
	}

	text, err = os.ReadFile("../../../../docs/reference/sampling-policies.md")
	require.NoError(t, err)

	rules := regexp.MustCompile("(?m)^\\| `([a-z_]+: \\{.*\\})` \\|").FindAllStringSubmatch(string(text), -1)
	require.Len(t, rules, 11)

	for _, m := range rules {
		set, err := policy.Read([]byte("policies: [{name: a, " + m[1] + "}]"))
		require.NoError(t, err, m[1])
		require.Empty(t, policy.Validate(set), m[1])
	}
}

func TestInvalidPolicyErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "p.yaml")
	require.NoError(t, os.WriteFile(path, []byte("policies: [{name: a, latency: {}}, {name: A, always: {}}]"), 0o600))
	code, _, stderr := triflow("policies", "check", path)
	require.Equal(t, cli.ExitFailed, code)
	require.Contains(t, stderr, "2 errors\n  policies[0].latency.min: 0s, want more than 0s\n  policies[1].name: ")
	require.NoError(t, os.WriteFile(path, []byte("policies: [{nam: a}]"), 0o600))
	_, _, stderr = triflow("policies", "check", path)
	require.Contains(t, stderr, `unknown field "nam"`)
	require.NoError(t, os.WriteFile(path, []byte("a: 1"), 0o600))
	code, _, stderr = triflow("policies", "import", path)
	require.Equal(t, cli.ExitFailed, code)
	require.Contains(t, stderr, path)
}

func TestImportRequiresConsentToApproximate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "collector.yaml")
	require.NoError(t, os.WriteFile(path, []byte("policies: [{name: volume, type: bytes_limiting, bytes_limiting: {bytes_per_second: 9}}]"), 0o600))
	code, stdout, stderr := triflow("policies", "import", path)
	require.Equal(t, cli.ExitFailed, code)
	require.Empty(t, stdout)
	require.Contains(t, stderr, `("volume"): approximated`)

	code, stdout, _ = triflow("policies", "import", "--approximate", path)
	require.Zero(t, code)
	require.Contains(t, stdout, "bytes_per_second: 9")
}
