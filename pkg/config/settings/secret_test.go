package settings_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
)

func TestSecretIsRedacted(t *testing.T) {
	cfg := struct{ Key settings.Secret }{"hunter2"}
	var out strings.Builder
	fmt.Fprintf(&out, "%v %#v %q", cfg, cfg, cfg.Key)
	slog.New(slog.NewJSONHandler(&out, nil)).Info("loaded", "config", cfg, "key", cfg.Key)
	require.Equal(t, 5, strings.Count(out.String(), "***"), out.String())
	require.Empty(t, settings.Secret("").String())
}
