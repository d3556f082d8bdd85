package settings_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/url"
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

func TestURLRedactsCredentials(t *testing.T) {
	for text, want := range map[string]string{
		"":                             "",
		"redis://host:6379/1":          "redis://host:6379/1",
		"redis://:hunter2@host:6379/1": "redis://***@host:6379/1",
		"redis://u:hun/te@r2@host":     "redis://***@host",
		"redis://u:hunter2?@host":      "redis://***",
		"https://host/a?token=hunter2": "https://host/a?***",
		"https://hunter2@host?hunter2": "https://***@host?***",
		"u:hunter2@host:8500":          "***@host:8500",
	} {
		require.Equal(t, want, fmt.Sprint(settings.URL(text)))
		require.NoError(t, new(settings.URL).UnmarshalText([]byte(text)))
		if want != text {
			require.ErrorContains(t, new(settings.URL).UnmarshalText([]byte(want)), "redaction marker")
		}
	}
}

func TestRedactError(t *testing.T) {
	_, err := url.Parse("https://u:hunter2/@host") //nolint:staticcheck // the error of an invalid URL is under test
	require.EqualError(t, settings.RedactError(err), "invalid URL https://***@host")
	err = settings.RedactError(&url.Error{Op: "Post", URL: "https://host?key=hunter2", Err: io.EOF})
	require.EqualError(t, err, `Post "https://host?***": EOF`)
	require.ErrorIs(t, err, io.EOF)
}
