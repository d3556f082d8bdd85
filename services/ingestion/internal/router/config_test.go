package router

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocumentedRoutesAreValid(t *testing.T) {
	text, err := os.ReadFile("../../../../docs/how-to/pipelines.md")
	require.NoError(t, err)

	found := 0
	for _, block := range strings.Split(string(text), "```yaml\n")[1:] {
		if block, _, _ = strings.Cut(block, "```"); strings.Contains(block, "pipelines:\n  - name:") {
			found++
			_, err := parseConfig([]byte(block), nil)
			require.NoError(t, err)
		}
	}
	require.Equal(t, 3, found)
}
