package harness

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWarnings(t *testing.T) {
	require.Equal(t, map[string]int{"WARN slow": 2, "panic: oh": 1}, Warnings("Triflow v1 is ready.\n"+
		"level=INFO msg=serving\nlevel=WARN msg=slow\nlevel=WARN msg=slow\npanic: oh\n"))
}

func TestSummarizeLine(t *testing.T) {
	require.Equal(t, `WARN store is "slow"`, summarizeLine(`time=2026 level=WARN msg="store is \"slow\"" key=x`))
	require.Equal(t, "ERROR lost", summarizeLine("time=2026 level=ERROR msg=lost"))
	require.Equal(t, "panic: oh", summarizeLine("panic: oh\n"))
}
