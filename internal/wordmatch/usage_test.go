package wordmatch

import (
	"io/fs"
	"os"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The packages that interpret messages must not search for a word with a plain regular expression.
func TestMessagePatternsDoNotMatchInsideWord(t *testing.T) {
	// These patterns apply to the names of settings and spans.
	exempt := []string{"imageField", "poolSize", "timeoutName", "errorHandlerPattern", "cacheReadPattern", "productPattern"}

	declaration := regexp.MustCompile("(?:(\\w+) +:?= )?regexp\\.MustCompile\\(`([^`]+)`")
	root := os.DirFS("../..")

	checkFile := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}

		source, err := fs.ReadFile(root, path)
		for _, match := range declaration.FindAllStringSubmatch(string(source), -1) {
			name, expr := match[1], match[2]

			// The first part of a concatenation may not be valid by itself.
			if re, err := syntax.Parse(expr, syntax.Perl); err == nil && !slices.Contains(exempt, name) {
				assert.False(t, beginsWithWord(re), "%s: %s can match inside a word; use wordmatch.MustCompile", path, expr)
			}
		}
		return err
	}

	for _, dir := range []string{"pkg/cause", "pkg/detect", "pkg/trace/spanclass", "services/diagnosis"} {
		require.NoError(t, fs.WalkDir(root, dir, checkFile))
	}
}

// beginsWithWord reports whether an alternative of re begins with a literal letter or digit.
func beginsWithWord(re *syntax.Regexp) bool {
	switch {
	case re.Op == syntax.OpLiteral:
		return unicode.In(re.Rune[0], unicode.Letter, unicode.Digit)
	case re.Op == syntax.OpAlternate:
		return slices.ContainsFunc(re.Sub, beginsWithWord)
	}
	return len(re.Sub) > 0 && beginsWithWord(re.Sub[0])
}
