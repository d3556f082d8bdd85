package hook

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRedactKeepsOnlySchemeAndHost(t *testing.T) {
	require.Equal(t, "https://example.com:8443", Redact("https://secret:secret@example.com:8443/secret?secret#secret"))
	require.Equal(t, "invalid URL", Redact("https://example.com/secret%"))
	require.Equal(t, "invalid URL", Redact("secret:secret"))
}
