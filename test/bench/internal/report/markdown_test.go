package report

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMergePreservesOtherSections(t *testing.T) {
	path := filepath.Join(t.TempDir(), "benchmarks.md")
	one, two := Section{"One", "first\n"}, Section{"Two", "second\n"}
	require.NoError(t, Write(path, []Section{one}))
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "# Benchmarks\n\n## One\n\nfirst\n", string(page))

	byHand := "# Title\n\nintroduction\n\n## One\n\nold\n\n### Below\n\nold\n\n## One more\n\nby hand\n"
	require.Equal(t, "# Title\n\nintroduction\n\n## One\n\nfirst\n\n## One more\n\nby hand\n\n## Two\n\nsecond\n", Merge(byHand, two, one))
	require.Equal(t, Merge(byHand, one, two), Merge(Merge(byHand, one, two), one, two))
}

func TestThousands(t *testing.T) {
	for x, want := range map[float64]string{0: "0", 999.4: "999", 1000: "1,000", 1234567: "1,234,567"} {
		require.Equal(t, want, Thousands(x))
	}
}
