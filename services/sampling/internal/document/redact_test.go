package document_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/sampling/internal/document"
)

func TestRedactKeepsOnlyKeys(t *testing.T) {
	for content, want := range map[string]string{
		"# secret\na: &secret !secret secret # secret\nb: [1234, {c: *secret}]": "a: '***'\nb:\n  - '***'\n  - c: '***'\n",
		`{"headers": {"api-key": "secret"}}`:                                    "headers:\n  api-key: '***'\n",
		"a: b\n---\nsecret":                                                     "a: '***'\n",
		"token=secret":                                                          "***\n",
		"a: [secret":                                                            "***\n",
	} {
		redacted := document.Redact(content)
		_, got, _ := strings.Cut(redacted, "\n")
		require.Equal(t, want, got)
		require.True(t, document.IsRedacted(redacted))
	}
	require.False(t, document.IsRedacted(`value: "***"`))
}
