package deploy

import (
	"cmp"
	"encoding/json"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// documents returns the paths of the Markdown documentation.
func documents(t *testing.T) []string {
	t.Helper()

	found := []string{"README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "sdk/README.md", "test/simulation/README.md"}
	require.NoError(t, fs.WalkDir(os.DirFS(root), "docs", func(p string, d fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(p, ".md") {
			found = append(found, p)
		}
		return err
	}))
	return found
}

func read(t *testing.T, path string) string {
	t.Helper()

	text, err := os.ReadFile(filepath.Join(root, path))
	require.NoError(t, err)
	return string(text)
}

func TestDocumentationLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)\s]+)\)`)
	for _, doc := range documents(t) {
		for _, m := range link.FindAllStringSubmatch(read(t, doc), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}

			file, anchor, _ := strings.Cut(m[1], "#")
			checkLink(t, doc, filepath.Join(filepath.Dir(doc), cmp.Or(file, filepath.Base(doc))), anchor)
		}
	}
}

// Comments and manifests name a page by its path from the root of the repository.
func TestSourceLinksToDocumentation(t *testing.T) {
	link := regexp.MustCompile(`\s(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	extensions := []string{".go", ".proto", ".ts", ".tsx", ".yaml"}
	links := 0

	visit := func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		if d.Name() == "node_modules" {
			return fs.SkipDir
		}

		if slices.Contains(extensions, filepath.Ext(path)) {
			for _, m := range link.FindAllStringSubmatch(read(t, path), -1) {
				links++

				checkLink(t, path, m[1], m[2])
			}
		}

		return nil
	}

	for _, dir := range []string{"cmd", "deploy", "gateway", "pkg", "proto/triflow", "services"} {
		require.NoError(t, fs.WalkDir(os.DirFS(root), dir, visit))
	}

	require.Positive(t, links)
}

// checkLink reports a link in source whose target or, if it is not empty, anchor does not exist.
func checkLink(t *testing.T, source, target, anchor string) {
	t.Helper()

	if _, err := os.Stat(filepath.Join(root, target)); err != nil {
		t.Errorf("link in %s: %v", source, err)
	} else if anchor != "" && !slices.Contains(anchors(read(t, target)), anchor) {
		t.Errorf("link in %s: %s has no heading #%s", source, target, anchor)
	}
}

// anchors returns the IDs that GitHub assigns to the headings of a Markdown document.
func anchors(text string) []string {
	var ids []string
	punctuation := regexp.MustCompile(`[^\pL\pN_ -]`)
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)`).FindAllStringSubmatch(text, -1) {
		ids = append(ids, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return ids
}

func TestIndexListsEveryPage(t *testing.T) {
	const index = "docs/README.md"
	for _, doc := range documents(t) {
		link, err := filepath.Rel(filepath.Dir(index), doc)
		require.NoError(t, err)
		if doc != index && doc != "README.md" && !strings.Contains(read(t, index), "]("+link+")") {
			t.Errorf("%s does not link to %s", index, doc)
		}
	}
}

// Checks shell examples against the Makefile, the CLI help, the source tree and the OpenAPI
// description. A command that the checker does not recognize fails the test.
func TestDocumentationCommands(t *testing.T) {
	c := checker{t, read(t, "Makefile"), read(t, "docs/reference/commands.md"), apiPaths(t), compile(t)}
	block := regexp.MustCompile("(?ms)^```sh\n(.*?)^```")
	for _, doc := range documents(t) {
		isShellSession := strings.HasPrefix(doc, "docs/tutorials/") && doc != "docs/tutorials/past-incident.md"
		if isShellSession {
			continue // test/system runs these tutorials, or their configuration
		}

		for _, m := range block.FindAllStringSubmatch(read(t, doc), -1) {
			for line := range strings.Lines(strings.ReplaceAll(m[1], "\\\n", " ")) {
				c.command(doc, strings.TrimSpace(line))
			}
		}
	}
}

type checker struct {
	t         *testing.T
	makefile  string
	reference string // the generated reference of flags and environment variables
	paths     []*regexp.Regexp
	binary    *binary
}

func (c *checker) command(doc, line string) {
	line, _, _ = strings.Cut(line, " # ")
	words := strings.Fields(line)
	if len(words) == 0 || strings.HasPrefix(line, "#") {
		return
	}

	check := func(ok bool, problem string) {
		if !ok {
			c.t.Errorf("%s: %s: %s", doc, line, problem)
		}
	}
	switch name := words[0]; name {
	case "make":
		for _, target := range words[1:] {
			if !strings.Contains(target, "=") {
				check(strings.Contains(c.makefile, "\n"+target+":"), "no such target")
			}
		}
	case "triflow", ".bin/triflow":
		check(c.binary.checkArgs(words[1:]) == "", c.binary.checkArgs(words[1:]))
	case "curl":
		check(slices.ContainsFunc(words, c.served), "unknown endpoint")
	case "export":
		variable, _, _ := strings.Cut(words[1], "=")
		isForeign := strings.HasPrefix(variable, "OTEL_") || variable == "PATH" || variable == "PYTHONPATH"
		check(isForeign || strings.Contains(c.reference, "`"+variable+"`"), "no such variable")
	case "kubectl", "helm", "docker", "go", "npm", "buf", "node", "python3":
		for _, word := range words[1:] {
			if head, _, _ := strings.Cut(strings.TrimPrefix(word, "./"), "/"); slices.Contains([]string{"deploy", "docs", "examples", "services"}, head) {
				_, err := os.Stat(filepath.Join(root, strings.TrimSuffix(word, "/...")))
				check(err == nil, "no such path: "+word)
			}
		}
	case "apt-get", "echo", "grpcurl", "openapi-typescript", "openssl", "sed", "tr":
	default:
		check(false, "unrecognized command")
	}
}

// served reports whether a URL is an endpoint of Triflow or the demo shop.
func (c *checker) served(address string) bool {
	u, err := url.Parse(strings.Trim(address, `'"`))
	if err != nil {
		return false
	}

	switch {
	case u.Port() == "7070":
		return strings.HasPrefix(u.Path, "/faults") || strings.HasPrefix(u.Path, "/services")
	case u.Port() == "4320":
		return u.Path == "/v1/opamp"
	case u.Port() == "4318":
		return slices.Contains([]string{"/v1/traces", "/v1/logs", "/v1/metrics", "/api/v2/spans"}, u.Path)
	case slices.Contains([]string{"/healthz", "/readyz", "/metrics"}, u.Path):
		return true // served by the admin ports and the gateway
	case u.Port() != "8080":
		return false
	case u.Path == "/openapi.json", strings.HasPrefix(u.Path, "/jaeger/"), strings.HasPrefix(u.Path, "/tempo/"):
		return true // test/system runs these examples
	case strings.HasPrefix(u.Path, "/prometheus/"):
		return regexp.MustCompile(`^/prometheus/api/v1/(query|query_range|labels|series|metadata|label/\w+/values)$`).MatchString(u.Path)
	}
	return slices.ContainsFunc(c.paths, func(p *regexp.Regexp) bool { return p.MatchString(u.Path) })
}

// apiPaths returns a pattern for each path in the OpenAPI description.
func apiPaths(t *testing.T) []*regexp.Regexp {
	t.Helper()
	var description struct {
		Paths map[string]any `json:"paths"`
	}
	require.NoError(t, json.Unmarshal([]byte(read(t, "gateway/openapi/triflow.json")), &description))
	var paths []*regexp.Regexp
	for p := range description.Paths {
		paths = append(paths, regexp.MustCompile("^"+regexp.MustCompile(`\{[^}]+\}`).ReplaceAllString(p, "[^/:]+")+"$"))
	}
	require.NotEmpty(t, paths)
	return paths
}
