package arch

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// file is a parsed Go file. Build tags are ignored, so the rules apply on every platform.
type file struct {
	path   string // slash-separated, relative to the root
	pkg    string // directory
	test   bool
	set    *token.FileSet
	syntax *ast.File
}

type violation struct {
	position string // path:line
	message  string
}

func (f file) at(n ast.Node, message string) violation {
	return violation{fmt.Sprintf("%s:%d", f.path, f.set.Position(n.Pos()).Line), message}
}

// imports maps the package names used in f to import paths.
func (f file) imports() map[string]string {
	names := map[string]string{}
	for _, spec := range f.syntax.Imports {
		p := strings.Trim(spec.Path.Value, `"`)
		name := path.Base(strings.TrimSuffix(p, "/v2"))
		if spec.Name != nil {
			name = spec.Name.Name
		}

		names[name] = p
	}
	return names
}

func TestImportRules(t *testing.T) {
	files := parseTree(t, filepath.Join("..", ".."))
	require.Greater(t, len(files), 50, "too few files found")

	for _, f := range files {
		for _, v := range f.violations() {
			t.Errorf("%s: %s", v.position, v.message)
		}
	}
}

// Each violation in the fixture is marked with "// want: " and part of the expected message.
func TestRulesDetectViolations(t *testing.T) {
	root := filepath.Join("testdata", "bad")
	want, got := map[string]string{}, map[string]string{}
	mark := regexp.MustCompile(`// want: (.+)$`)
	for _, f := range parseTree(t, root) {
		text, err := os.ReadFile(filepath.Join(root, f.path))
		require.NoError(t, err)

		for i, line := range strings.Split(string(text), "\n") {
			if m := mark.FindStringSubmatch(line); m != nil {
				want[fmt.Sprintf("%s:%d", f.path, i+1)] = m[1]
			}
		}

		for _, v := range f.violations() {
			got[v.position] = v.message
		}
	}
	require.NotEmpty(t, want)

	for position, message := range got {
		require.Contains(t, want, position, message)
		require.Contains(t, message, want[position], position)
	}

	for position, message := range want {
		require.Contains(t, got, position, "violation not reported: %s", message)
	}
}

// parseTree parses the Go files under root, except for the test and tools modules.
func parseTree(t *testing.T, root string) []file {
	t.Helper()
	var files []file
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}

		rel = filepath.ToSlash(rel)
		if d.IsDir() {
			if slices.Contains([]string{"test", "tools"}, rel) || slices.Contains([]string{"testdata", "node_modules"}, d.Name()) ||
				rel != "." && strings.HasPrefix(d.Name(), ".") {
				return fs.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(rel, ".go") {
			return nil
		}

		set := token.NewFileSet()
		syntax, err := parser.ParseFile(set, p, nil, parser.ParseComments)
		if err != nil {
			return err
		}

		files = append(files, file{path: rel, pkg: path.Dir(rel), test: strings.HasSuffix(rel, "_test.go"), set: set, syntax: syntax})
		return nil
	})
	require.NoError(t, err)
	return files
}
