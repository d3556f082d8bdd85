package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDropsAll(t *testing.T) {
	const keepErrors = "{name: errors, status: {codes: [error]}}"

	for policies, want := range map[string]bool{
		"":         true,
		keepErrors: false,
		"{name: health, span: {operation: /health}, drop: true}":               true,
		keepErrors + ", {name: all, always: {}, drop: true}":                   true,
		keepErrors + ", {name: rest, always: {}, drop: true, otherwise: true}": false,
		keepErrors + ", {name: cart, always: {}, drop: true, service: cart}":   false,
	} {
		set, err := Read([]byte("policies: [" + policies + "]"))
		require.NoError(t, err)
		require.Equal(t, want, DropsAll(set), policies)
	}
}
