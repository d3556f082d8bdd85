package kube

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/internal/testing/testenv"
)

func TestRevertCommand(t *testing.T) {
	const patch = `[{"op": "replace", "path": "/data/URL", "value": "http://a/?b=1&c='2'"}]`

	settings := Object{Kind: "ConfigMap", Namespace: "shop", Name: "cart"}
	manifest := json.RawMessage(`{"kind": "ConfigMap"}`)

	for name, tc := range map[string]struct {
		edit        Edit
		want        string
		wantOmitted []string
	}{
		"update": {
			edit: Edit{Object: settings, Operation: Updated, Revert: &Revert{APIVersion: "v1", Patch: json.RawMessage(patch)}},
			want: `kubectl patch configmap/cart --namespace shop --type json --patch '[{"op":"replace","path":"/data/URL","value":"http://a/?b=1&c='\''2'\''"}]'`,
		},
		"creation outside of namespaces": {
			edit: Edit{Object: Object{Kind: "ClusterRole", Name: "system:a b"}, Operation: Created, Revert: &Revert{APIVersion: "rbac.authorization.k8s.io/v1"}},
			want: "kubectl delete 'clusterrole/system:a b' --ignore-not-found",
		},
		"custom resource": {
			edit: Edit{Object: Object{Kind: "Cluster", Namespace: "shop", Name: "db"}, Operation: Created, Revert: &Revert{APIVersion: "postgresql.cnpg.io/v1"}},
			want: "kubectl delete cluster.postgresql.cnpg.io/db --namespace shop --ignore-not-found",
		},
		"deletion with a credential": {
			edit:        Edit{Object: settings, Operation: Deleted, Revert: &Revert{Manifest: manifest, Omitted: []string{"data.PASSWORD"}}},
			want:        `printf %s '{"kind":"ConfigMap"}' | kubectl create --namespace shop --filename -`,
			wantOmitted: []string{"data.PASSWORD"},
		},
		"replacement that would lose a credential": {
			edit:        Edit{Object: settings, Operation: Created, Revert: &Revert{ResourceVersion: "7", Manifest: manifest, Omitted: []string{"data.PASSWORD"}}},
			wantOmitted: []string{"data.PASSWORD"},
		},
		"replacement": {
			edit: Edit{Object: settings, Operation: Created, Revert: &Revert{ResourceVersion: "7", Manifest: manifest}},
			want: `printf %s '{"kind":"ConfigMap"}' | kubectl replace --namespace shop --force --filename -`,
		},
		"credential in a pod template": {
			edit: Edit{
				Object: Object{Kind: "Deployment", Namespace: "shop", Name: "cart"}, Operation: Updated,
				Fields: []FieldChange{{Path: TemplatePath + "token", Redacted: true}}, Revert: &Revert{Omitted: []string{TemplatePath + "token"}},
			},
			want: "kubectl rollout undo deployment/cart --namespace shop",
		},
		"credential in a ConfigMap": {
			edit:        Edit{Object: settings, Operation: Updated, Revert: &Revert{Omitted: []string{"data.PASSWORD"}}},
			wantOmitted: []string{"data.PASSWORD"},
		},
		"namespace":               {edit: Edit{Object: Object{Kind: "Namespace", Name: "shop"}, Operation: Created, Revert: &Revert{}}},
		"unknown last state":      {edit: Edit{Object: settings, Operation: Deleted, Revert: &Revert{}}},
		"edit before the watcher": {edit: Edit{Object: settings, Operation: Updated}},
		"hidden character":        {edit: Edit{Object: Object{Kind: "Job", Name: "a\u202eb"}, Operation: Created, Revert: &Revert{}}},
	} {
		t.Run(name, func(t *testing.T) {
			command, omitted := tc.edit.RevertCommand()
			require.Equal(t, tc.want, command.String())
			require.Equal(t, tc.wantOmitted, omitted)
		})
	}
}

func TestShellReadsQuotedTextUnchanged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringOfN(rapid.RuneFrom([]rune("a1 '\"\\$`;&|*?~#(){}<>!=é")), 0, 12, -1).Draw(t, "text")

		out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf '%s.' "+quote(text)).Output()
		require.NoError(t, err)
		require.Equal(t, text+".", string(out))
	})
}

func TestIntegrationLineFilterRestoresFile(t *testing.T) {
	e := Edit{Fields: []FieldChange{
		{Path: "data.app.yaml", Line: 2, Before: "host: \"db\"\n", After: "host: wrong\nport: 1\n"},
		{Path: "data.app.yaml", Line: 5, Before: "timeout: 3s", After: "timeout: 5ms"},
	}}

	run := func(file string) (string, error) {
		cmd := exec.CommandContext(t.Context(), testenv.Program(t, "jq"), "--join-output", e.lineFilter("data.app.yaml")+` | .data["app.yaml"]`)
		cmd.Stdin = strings.NewReader(encode(map[string]any{"data": map[string]string{"app.yaml": file}}))

		out, err := cmd.CombinedOutput()
		return string(out), err
	}

	out, err := run("password: é\r\nhost: wrong\nport: 1\n\ntimeout: 5ms")
	require.NoError(t, err, out)
	require.Equal(t, "password: é\r\nhost: \"db\"\n\ntimeout: 3s", out)

	out, err = run("new: line\npassword: é\nhost: wrong\nport: 1\n\ntimeout: 5ms")
	require.Error(t, err)
	require.Contains(t, out, "was edited again")
}

func TestRevertMustConcernOnlyItsObject(t *testing.T) {
	report := func(kind, revert string) error {
		_, err := ParseEdit([]byte(`{"object": {"kind": "` + kind + `", "namespace": "shop", "name": "cart"}, "revert": ` + revert + `}`))
		return err
	}

	withManifest := func(fields string) string {
		return `{"api_version": "v1", "manifest": {"apiVersion": "v1", "metadata": {"namespace": "shop", "name": "cart"}, ` + fields + `}}`
	}

	require.NoError(t, report("Service", withManifest(`"kind": "Service"`)))
	require.ErrorContains(t, report("Service", withManifest(`"kind": "Pod", "Kind": "Service"`)), "must describe")
	require.ErrorContains(t, report("Service", withManifest(`"kind": "Service", "items": [{}]`)), "must describe")
	require.ErrorContains(t, report("Service", `{"api_version": "v1/../apis"}`), "api_version")
	require.ErrorContains(t, report("Secret", `{"api_version": "v1"}`), "Secret")
}
