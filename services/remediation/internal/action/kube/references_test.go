package kube

import (
	"fmt"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/services/remediation/internal/action"
)

func (f *fixture) delete(kind, name string) {
	f.t.Helper()
	require.NoError(f.t, resource(ref{kind, f.ref.Namespace, name}).Delete(f.t.Context(), name, metav1.DeleteOptions{}))
}

func TestIntegrationPrunedConfigMapRefusesRevert(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.upgrade("version: 1, configName: cart-a")
	f.implicate(f.ref, "helm", func() { f.upgrade("version: 2, configName: cart-b") })

	const want = "could not start: ConfigMap cart-a does not exist"
	f.requireError(revertKind, action.ErrRefused, want)
	f.requireError(rollbackKind, action.ErrRefused, want)

	f.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: cart-a}}")
	plans := []planned{f.plan(revertKind), f.plan(rollbackKind)}
	f.delete(kindConfigMap, "cart-a")

	for _, p := range plans {
		require.ErrorContains(t, p.check(), want)
		require.ErrorIs(t, p.apply(), action.ErrRefused)
	}
}

func TestIntegrationReferences(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.addSettings()
	f.apply(`{apiVersion: v1, kind: ConfigMap, metadata: {name: binary}, binaryData: {key: AA==}}`)
	f.apply(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: old}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}}}`)
	f.delete(kindClaim, "old") // no controller removes its finalizer
	f.deploy(release{version: "1", env: "{name: A, valueFrom: {secretKeyRef: {name: current, key: a}}}"})
	w := f.workload()

	check := func(spec string) ([]string, error) {
		var template podTemplate
		require.NoError(t, yaml.Unmarshal([]byte("spec: {"+spec+"}"), &template))
		return f.cluster.checkReferences(t.Context(), w, template)
	}

	const variable = "initContainers: [{env: [{valueFrom: {%s}}]}]"
	const volume = "containers: [{volumeMounts: [{name: v}]}], volumes: [{name: v, %s}]"
	for _, tc := range []struct{ spec, refusal, warning string }{
		{spec: fmt.Sprintf(variable, "configMapKeyRef: {name: settings, key: CALLS}")},
		{spec: fmt.Sprintf(variable, "configMapKeyRef: {name: settings, key: GONE}"), refusal: `key "GONE" of ConfigMap settings does not exist`},
		{spec: fmt.Sprintf(variable, "configMapKeyRef: {name: gone, key: GONE, optional: true}")},
		{spec: fmt.Sprintf(volume, "configMap: {name: gone}"), refusal: "ConfigMap gone does not exist"},
		{spec: fmt.Sprintf(volume, "configMap: {name: binary, items: [{key: key}]}")},
		{spec: fmt.Sprintf(volume, "projected: {sources: [{configMap: {name: settings, items: [{key: GONE}]}}]}"), refusal: `key "GONE"`},
		{spec: "volumes: [{name: unmounted, configMap: {name: gone}}]"},
		{spec: fmt.Sprintf(volume, "persistentVolumeClaim: {claimName: gone}"), refusal: "PersistentVolumeClaim gone does not exist"},
		{spec: fmt.Sprintf(volume, "persistentVolumeClaim: {claimName: old}"), refusal: "is being deleted"},
		{spec: "serviceAccountName: default"},
		{spec: "serviceAccountName: gone", refusal: "ServiceAccount gone does not exist"},
		{spec: fmt.Sprintf(variable, "secretKeyRef: {name: current, key: a}")},
		{spec: fmt.Sprintf(variable, "secretKeyRef: {name: current, key: b}"), warning: `key "b" of Secret current`},
		{spec: fmt.Sprintf(volume, "secret: {secretName: tls}"), warning: "Secret tls"},
		{spec: "priorityClassName: high", warning: "PriorityClass high"},
	} {
		warnings, err := check(tc.spec)
		if tc.refusal != "" {
			require.ErrorIs(t, err, action.ErrRefused, tc.spec)
			require.ErrorContains(t, err, tc.refusal)
			continue
		}

		require.NoError(t, err, tc.spec)
		require.Equal(t, tc.warning == "", len(warnings) == 0, tc.spec)
		require.Contains(t, strings.Join(warnings, ""), tc.warning)
	}

	f.transport.next = unboundNamespace{f.transport.next}
	warnings, err := check("serviceAccountName: default")
	require.NoError(t, err)
	require.Contains(t, warnings[0], "does not allow reading it")
}

// unboundNamespace sends requests to a namespace in which Triflow has no role.
type unboundNamespace struct{ next http.RoundTripper }

func (u unboundNamespace) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	collection, name := path.Split(req.URL.Path)
	req.URL.Path = path.Join("/api/v1/namespaces/default", path.Base(collection), name)
	return u.next.RoundTrip(req)
}

func TestIntegrationRevertOfConfigMapChecksReferences(t *testing.T) {
	f := newFixture(t, kindDeployment)
	settings := f.addSettings()
	f.patch(settings, "data: {CALLS: null}")
	f.edit(settings, "data: {CALLS: wrong}")
	f.deploy(readsSettings)
	f.requireError(revertKind, action.ErrRefused, `the revert removes key "CALLS"`)

	f.deploy(release{version: "2", env: readsSettings.env + ", {name: B, valueFrom: {configMapKeyRef: {name: gone, key: b}}}"})
	f.edit(settings, "data: {CALLS: other}")
	f.requireError(revertKind, action.ErrRefused, "ConfigMap gone does not exist")
}
