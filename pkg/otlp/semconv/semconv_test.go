package semconv

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const repositoryRoot = "../../.."

// sdkVersions returns the directories of the semconv packages of the Go SDK, oldest first.
func sdkVersions(t *testing.T) []string {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "go.opentelemetry.io/otel").Output()
	require.NoError(t, err)

	dirs, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(out)), "semconv", "v1.*"))
	require.NoError(t, err)
	require.NotEmpty(t, dirs)

	minor := func(dir string) int {
		n, err := strconv.Atoi(strings.Split(filepath.Base(dir), ".")[1])
		require.NoError(t, err)
		return n
	}
	slices.SortFunc(dirs, func(a, b string) int { return minor(a) - minor(b) })
	return dirs
}

// declaredKeys returns the attribute keys that semconv packages declare.
func declaredKeys(t *testing.T, dirs ...string) map[string]bool {
	keys := map[string]bool{}

	for _, dir := range dirs {
		paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
		require.NoError(t, err)

		for _, path := range paths {
			text, err := os.ReadFile(path)
			require.NoError(t, err)

			for _, declaration := range strings.Split(string(text), `= attribute.Key("`)[1:] {
				key, _, _ := strings.Cut(declaration, `"`)
				keys[key] = true
			}
		}
	}
	return keys
}

// If this test fails after an update of the SDK, put the new key first in the attribute's row. The
// file MIGRATION.md of the package names it.
func TestNewestSpellingsAreInNewestConventions(t *testing.T) {
	versions := sdkVersions(t)
	newest := versions[len(versions)-1]
	declared := declaredKeys(t, newest)

	for _, a := range All() {
		require.NotEmpty(t, a.Keys(), "attribute %d has no row", a)
		assert.True(t, declared[a.Keys()[0]], "semconv %s has no attribute %s", filepath.Base(newest), a.Keys()[0])
	}
}

// These files write telemetry or translate between formats, so they choose one spelling.
var writers = []string{
	"gateway/internal/jaegerapi/translate.go",
	"pkg/otlp/semconv/table.go",
	"pkg/rpc/intercept.go",
	"pkg/translator/",
}

// These were keys of the conventions, but mean something else in Triflow's source.
var homonyms = []string{
	"error.message", // a field of the Elastic Common Schema
	"event.name",    // an intrinsic of the query language
}

// Source code may spell out a key only if the table has it and it has never been renamed.
func TestSourceTakesKeysFromTable(t *testing.T) {
	declared := declaredKeys(t, sdkVersions(t)...)

	for position, text := range stringLiterals(t, "cmd", "gateway", "pkg", "services") {
		isWriter := slices.ContainsFunc(writers, func(prefix string) bool { return strings.HasPrefix(position.Filename, prefix) })
		isKey := declared[text] && strings.Contains(text, ".") && !slices.Contains(homonyms, text)
		if isWriter || !isKey {
			continue
		}

		a, _ := Lookup([]byte(text))
		if assert.NotZero(t, a, "%s: add %q to the table", position, text) {
			assert.Len(t, a.Keys(), 1, "%s: %q has several spellings; take them from package semconv", position, text)
		}
	}
}

// stringLiterals returns the string literals of the Go files in dirs, except for those in tests and
// in log statements.
func stringLiterals(t *testing.T, dirs ...string) map[token.Position]string {
	files := token.NewFileSet()
	literals := map[token.Position]string{}
	collect := func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			literals[files.Position(literal.Pos())], _ = strconv.Unquote(literal.Value)
		}
		return !isLogStatement(n)
	}

	root := os.DirFS(repositoryRoot)
	for _, dir := range dirs {
		require.NoError(t, fs.WalkDir(root, dir, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && (entry.Name() == "node_modules" || strings.HasSuffix(entry.Name(), "test")):
				return fs.SkipDir
			case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
				return nil
			}

			text, err := fs.ReadFile(root, path)
			require.NoError(t, err)

			file, err := parser.ParseFile(files, path, text, parser.SkipObjectResolution)
			require.NoError(t, err)
			ast.Inspect(file, collect)
			return nil
		}))
	}

	require.NotEmpty(t, literals)
	return literals
}

func isLogStatement(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return false
	}

	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	return slices.Contains([]string{"Debug", "Info", "Warn", "Error", "With"}, strings.TrimSuffix(method.Sel.Name, "Context"))
}

func TestLookup(t *testing.T) {
	for _, test := range []struct {
		key      string
		want     Attribute
		isNewest bool
	}{
		{key: "rpc.status_code", want: RPCStatusCode, isNewest: true},
		{key: "rpc.response.status_code", want: RPCStatusCode},
		{key: "server.address", want: ServerAddress, isNewest: true},
		{key: "net.host.name", want: OwnServerAddress},
		{key: "rpc.status_cope"},
		{key: ""},
		{key: strings.Repeat("x", 500)},
	} {
		got, isNewest := Lookup([]byte(test.key))
		assert.Equal(t, test.want, got, test.key)
		assert.Equal(t, test.isNewest, isNewest, test.key)
	}
}

func TestValuePrefersNewestSpelling(t *testing.T) {
	attributes := map[string]string{"peer.service": "old", "service.peer.name": "newer"}
	require.Equal(t, "newer", PeerService.Value(func(key string) string { return attributes[key] }))
	require.Empty(t, DBSystem.Value(func(key string) string { return attributes[key] }))
}
