package assembly

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
)

func TestConfigValidate(t *testing.T) {
	c := settings.Defaults[Config]()
	require.NoError(t, c.Validate())
	c.TraceIdleTimeout, c.MaxJournalBytes = 0, 7
	err := c.Validate()
	require.ErrorContains(t, err, "assembly.trace-idle-timeout must be between 100ms and 1m, got 0s")
	require.ErrorContains(t, err, "assembly.max-journal-bytes must be between")
	require.Error(t, Config{}.Validate())
}
