package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
)

func TestNamesIncludeDependenciesAndNamespaces(t *testing.T) {
	h := newHarness(t)
	h.serve(request{service: "api", at: -30 * time.Minute})
	h.count(entity.ItemsSeries, 0, 1, "signal", "logs", "service_id", "cron", "namespace", "jobs", "pod", "cron-0")

	names, err := h.Names(t.Context())
	require.NoError(t, err)

	assert.Equal(t, []string{"api", "cron", "db"}, names.GetServiceIds())
	require.Len(t, names.GetNamespaces(), 1)
	assert.Equal(t, "jobs", names.GetNamespaces()[0].GetName())
	assert.Equal(t, []string{"cron"}, names.GetNamespaces()[0].GetServiceIds())
}
