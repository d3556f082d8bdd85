package redact

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/kube"
)

func TestEditLosesARevertWithACredential(t *testing.T) {
	for value, isKept := range map[string]bool{"postgres://db/cart": true, "postgres://cart:hunter2@db/cart": false} {
		updated := kube.Edit{
			Operation: kube.Updated, Fields: []kube.FieldChange{{Path: "data.url", Before: value, After: "none"}},
			Revert: &kube.Revert{APIVersion: "v1", Patch: json.RawMessage(`[{"op": "add", "path": "/data/url", "value": "` + value + `"}]`)},
		}
		deleted := kube.Edit{
			Operation: kube.Deleted, Revert: &kube.Revert{APIVersion: "v1", Manifest: json.RawMessage(`{"data": {"url": "` + value + `"}}`)},
		}

		for _, e := range []kube.Edit{updated, deleted} {
			e.Object.Kind = "ConfigMap"
			Edit(&e)

			encoded, err := json.Marshal(e)
			require.NoError(t, err)

			require.NotContains(t, string(encoded), "hunter2")
			require.Equal(t, isKept, len(e.Revert.Patch)+len(e.Revert.Manifest) > 0, value)
			require.Equal(t, "v1", e.Revert.APIVersion)
		}
	}
}

func TestHeadersOfVariablesAreNoCredentials(t *testing.T) {
	const name = "OTEL_EXPORTER_OTLP_HEADERS"

	for _, value := range []string{"authorization=Bearer%20$(TOKEN)", "x-tenant=$(TENANT),api-key=$(KEY)", "Basic $(LOGIN)"} {
		require.Equal(t, value, Value(name, value))
	}

	for _, value := range []string{"authorization=Bearer%20hunter2", "x-tenant=$(TENANT),api-key=hunter2", "authorization=$(PREFIX)hunter2"} {
		require.NotContains(t, Value(name, value), "hunter2")
	}
}
