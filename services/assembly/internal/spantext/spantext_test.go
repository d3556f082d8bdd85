package spantext

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAppendPathReplacesIdentifiers(t *testing.T) {
	for path, want := range map[string]string{
		"/api/v2/users/42?token=x":                  "/api/v2/users/*",
		"/users/ann@example.com":                    "/users/*",
		"/posts/a-title-that-is-longer-than-a-name": "/posts/*",
		"/a/b/c/d/e":                                "/a/b/c/d/...",
		"/":                                         "",
	} {
		require.Equal(t, want, string(AppendPath(nil, []byte(path))), path)
	}
}

func TestShapeIgnoresValuesButNotNames(t *testing.T) {
	shape := func(statement string) string { return string(AppendShape(nil, []byte(statement))) }
	first := shape("SELECT * FROM t1 WHERE id IN (1, 2) AND name = 'a' /* trace 1 */")

	require.Equal(t, first, shape("SELECT * FROM t1 WHERE id IN (30) AND name = 'it''s' /* trace 2 */"))
	require.NotEqual(t, first, shape("SELECT * FROM t2 WHERE id IN (1, 2) AND name = 'a'"))
}
