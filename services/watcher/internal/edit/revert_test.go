package edit

import (
	"testing"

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
