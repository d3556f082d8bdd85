package pipeline

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestGlobMatchesRegexp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pattern := rapid.StringMatching(`[a/\[\]\\]{0,2}[*?][a/\[\]\\*?]{0,3}`).Draw(t, "pattern")
		re := regexp.MustCompile("^" + strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(pattern)) + "$")
		text := rapid.OneOf(rapid.StringMatching(`[a/\[\]\\]{0,6}`), rapid.Just(strings.ReplaceAll(pattern, "*", "é/"))).Draw(t, "text")
		require.Equal(t, re.MatchString(text), newKeySet([]string{pattern}, &configErrors{}).contains(text), "%s on %s", pattern, text)
	})
}
