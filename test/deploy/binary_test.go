package deploy

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/harness/program"
)

// binary provides the --help-all output of the triflow binary.
type binary struct {
	t     *testing.T
	path  string
	texts map[string]string // cached help by command
}

func compile(t *testing.T) *binary {
	t.Helper()
	path := filepath.Join(t.TempDir(), "triflow")
	require.NoError(t, program.Build(t.Context(), root, path))
	return &binary{t, path, map[string]string{}}
}

// help returns the help text of a command and its default subcommand, or "" if it does not exist.
func (b *binary) help(command string) string {
	if text, known := b.texts[command]; known {
		return text
	}

	out, err := exec.CommandContext(b.t.Context(), b.path, append(strings.Fields(command), "--help-all")...).CombinedOutput()
	if err == nil {
		b.texts[command] = string(out)
	} else {
		b.texts[command] = ""
	}
	return b.texts[command]
}

// checkArgs describes the first unknown command or flag in words, or returns "" if there is none.
func (b *binary) checkArgs(words []string) string {
	// The command name ends at the first flag, file name or quoted text.
	end := slices.IndexFunc(words, func(word string) bool { return strings.HasPrefix(word, "-") || strings.ContainsAny(word, "./'") })
	if end < 0 {
		end = len(words)
	}

	help := b.help(strings.Join(words[:end], " "))
	if help == "" {
		return "no such command"
	}

	for _, word := range words[end:] {
		flag, _, _ := strings.Cut(word, "=")
		isDocumented := strings.Contains(help, flag+"=") || strings.Contains(help, flag+" ") || strings.Contains(help, flag+"\n")
		if strings.HasPrefix(flag, "--") && !isDocumented {
			return "no flag " + flag
		}
	}
	return ""
}
