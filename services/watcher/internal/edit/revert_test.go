package edit

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// watched decodes a version of the ConfigMap settings as an informer does.
func (f *fixture) watched(version, data string) *object.Object {
	text, err := yaml.YAMLToJSON([]byte(`{apiVersion: v1, kind: ConfigMap, data: {` + data + `}, metadata: {name: settings, namespace: shop,
		uid: u` + version + `, resourceVersion: "` + version + `", labels: {team: shop}, annotations: {kubectl.kubernetes.io/last-applied-configuration: x}}}`))
	require.NoError(f.t, err)

	o, err := object.Decode(object.KindConfigMap, text)
	require.NoError(f.t, err)

	o.APIVersion = "v1"
	o.KeepManifest(text)

	return o
}

func TestRevertOmitsCredentials(t *testing.T) {
	f := newFixture(t)
	before, after := f.watched("1", "A: a, PASSWORD: hunter2hunter2"), f.watched("2", "A: b, PASSWORD: swordfish9")

	update := only(t, f.tracker.Observe(f.state, before, after, at(200)))
	require.JSONEq(t, `[{"op": "test", "path": "/data/A", "value": "b"}, {"op": "replace", "path": "/data/A", "value": "a"}]`, string(update.Revert.Patch))
	require.Equal(t, []string{"data.PASSWORD"}, update.Revert.Omitted)
	require.Equal(t, "2", update.Revert.ResourceVersion)

	deletion := only(t, f.tracker.Observe(f.state, after, nil, at(210)))
	require.JSONEq(t, `{"apiVersion": "v1", "kind": "ConfigMap", "data": {"A": "b"},
		"metadata": {"name": "settings", "namespace": "shop", "labels": {"team": "shop"}, "annotations": {}}}`, string(deletion.Revert.Manifest))
	require.Equal(t, []string{"data.PASSWORD"}, deletion.Revert.Omitted)

	for _, e := range []kube.Edit{update, deletion} {
		require.NotRegexp(t, "hunter2|swordfish|sha256", e.Record().String())
	}
}

func TestRevertOfRecreatedObjectRestoresItsPredecessor(t *testing.T) {
	f := newFixture(t)

	require.False(t, only(t, f.tracker.Observe(f.state, nil, f.watched("1", "A: a"), at(200))).ReplacesObject())

	f.tracker.Observe(f.state, f.watched("2", "A: a"), nil, at(300))
	creation := only(t, f.tracker.Observe(f.state, nil, f.watched("3", "A: b"), at(301)))

	require.True(t, creation.ReplacesObject())
	require.Equal(t, []kube.FieldChange{{Path: "data.A", Before: "a", After: "b"}}, creation.Fields)
	require.Equal(t, "u3", creation.Revert.UID)
	require.Equal(t, "2", creation.Revert.ResourceVersion)
	require.Contains(t, string(creation.Revert.Manifest), `"A":"a"`)
}

// editAnnotations returns the edits for a change of the annotations of an Ingress or of its Service.
func editAnnotations(t *testing.T, kind, before, after string) []kube.Edit {
	const service = "selector: {app: cart}"

	f := newFixture(t, "Service {metadata: {name: cart, namespace: shop}, spec: {"+service+"}}")
	spec := map[string]string{"Service": service, "Ingress": "defaultBackend: {service: {name: cart, port: {number: 80}}}"}[kind]

	version := func(annotations string) *object.Object {
		o := f.decode(kind + " {metadata: {name: cart, namespace: shop, annotations: {" + annotations + "}}, spec: {" + spec + "}}")
		o.APIVersion = "v1"

		return o
	}

	return f.tracker.Observe(f.state, version(before), version(after), at(200))
}

func TestRoutingAnnotationIsAnEdit(t *testing.T) {
	for _, kind := range []string{"Ingress", "Service"} {
		e := only(t, editAnnotations(t, kind, "lb.example/timeout: '60', helm.sh/chart: a", "lb.example/timeout: '1', helm.sh/chart: b"))

		require.Equal(t, []kube.FieldChange{{Path: "metadata.annotations.lb.example/timeout", Before: "60", After: "1"}}, e.Fields)
		require.JSONEq(t, `[{"op": "test", "path": "/metadata/annotations/lb.example~1timeout", "value": "1"},
			{"op": "replace", "path": "/metadata/annotations/lb.example~1timeout", "value": "60"}]`, string(e.Revert.Patch))
	}
}

func TestAnnotationOfAReleaseOrOfAStatusIsNoEdit(t *testing.T) {
	for _, key := range []string{
		"meta.helm.sh/release-name", "argocd.argoproj.io/tracking-id", "kubectl.kubernetes.io/last-applied-configuration",
		"ingress.kubernetes.io/backends", "cloud.google.com/neg-status", "checksum/config", "build",
	} {
		require.Empty(t, editAnnotations(t, "Ingress", key+": a", key+": b"), key)
		require.Empty(t, editAnnotations(t, "Ingress", "", key+": b"), key)
	}
}

func TestCredentialsInAnnotationsAreMasked(t *testing.T) {
	for _, annotation := range []string{
		`nginx.ingress.kubernetes.io/auth-url: "https://ann:hunter2@sso/check"`,
		`nginx.ingress.kubernetes.io/auth-url: "https://sso/check?token=hunter2"`,
		`nginx.ingress.kubernetes.io/configuration-snippet: 'proxy_set_header Authorization "Bearer hunter2";'`,
		`nginx.ingress.kubernetes.io/configuration-snippet: 'proxy_set_header X-Api-Key hunter2;'`,
		`nginx.org/server-snippets: 'if ($http_x_key != "hunter2") { return 403; }'`,
		`haproxy.org/request-set-header: 'X-Api-Key hunter2'`,
		`ingress.kubernetes.io/custom-request-headers: 'X-Api-Key:hunter2||X-Team:shop'`,
		`alb.ingress.kubernetes.io/conditions.cart: '[{"field":"http-header","httpHeaderConfig":{"httpHeaderName":"X-Origin","values":["hunter2"]}}]'`,
		`ad.datadoghq.com/service.instances: '[{"host":"db","password":"hunter2"}]'`,
	} {
		e := only(t, editAnnotations(t, "Ingress", annotation, ""))

		assert.NotContains(t, e.Record().String(), "hunter2", annotation)
		assert.Len(t, e.Revert.Omitted, 1, annotation)
	}
}
