package playbook

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func parse(text string) (*Set, error) { return Parse([]File{{"f.yaml", []byte(text)}}) }

func TestInvalidFieldIsReportedWithItsLine(t *testing.T) {
	for field, want := range map[string]string{
		`mod: automatic`:                      "mod: unknown field; the fields are description, disabled,",
		`mode: auto`:                          `mode: must be one of [recommend approval automatic], got "auto"`,
		`disabled: "yes"`:                     "must be of type boolean, got string",
		`description: 2026-01-01`:             "quote dates",
		`name: again`:                         `"name" already defined at line 2`,
		`mode: a: b`:                          "mapping values are not allowed",
		`match: *missing`:                     "unknown anchor",
		`match: {fault_types: [bad_deplyo]}`:  `got "bad_deplyo"`,
		`match: {tenants: []}`:                "match.tenants: must not be empty",
		`match: {min_confidence: 50}`:         "maximum: got 50, want 1",
		`match: {min_confidence: .nan}`:       "finite numbers",
		`when: cause.servce == "a"`:           `unknown path "cause.servce"`,
		`when: cause.service`:                 "invalid syntax",
		`when: cause.service.startsWith("a")`: "write OTTL instead of CEL",
		`when: cause.fault_type == "cpu" or cause.fault_type == "CPU"`: `got "CPU"`,
		`when: '"sure" != incident.verdict'`:                           `got "sure"`,
		`verify: {stable_for: 2 min}`:                                  "must be a duration",
		`verify: {stable_for: 2h}`:                                     "must be between 1s and 1h, got 2h",
		`verify: {stable_for: 10m}`:                                    "must be longer than stable_for (10m), got 10m",
		`- reboot: {}`:                                                 "steps[1].reboot: unknown field",
		`- {restart: {}, rollback: {}}`:                                "must have exactly one action",
		`- restart: {force: true}`:                                     "the action has no parameters",
		`- scale: {add: 1, factor: 2}`:                                 "exactly one of replicas, add and factor",
		`- scale: {add: 1}`:                                            "steps[1].scale: a playbook can have only one revert, rollback, restart, scale or evict_pod step",
		`- evict_pod: {}`:                                              "can have only one",
		`- scale: {replicas: 0}`:                                       "minimum: got 0, want 1",
		`- sampling_boost: {for: 25h}`:                                 "between 1m and 24h",
		`- webhook: {message: a}`:                                      "url is required",
		`- webhook: {url: "http://h", data: {k: "${x"}}`:               "data.k: ${ has no closing }",
		`- webhook: {url: "http://h/${cause.instances}"}`:              "must be a string or number",
		`- webhook: {url: "http://h${cause.service}/secret"}`:          "placeholders in the host",
		`- webhook: {url: "http://u:secret@h/"}`:                       "without credentials",
		`- webhook: {url: "http://h/secret%2${tenant}"}`:               "must be a valid URL",
	} {
		_, err := parse("playbooks:\n- name: a\n  steps:\n  - restart:\n  " + field + "\n")
		require.ErrorContains(t, err, want, field)
		require.Regexp(t, `^f\.yaml:5: [^\n]+$`, err.Error())
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestInvalidFile(t *testing.T) {
	for text, want := range map[string]string{
		"": "f.yaml:1: file is empty",
		"playbooks:\n- name: a\n  steps: []\n mode: x\n#": "f.yaml:4: did not find expected",
		"- name: a":                                            "f.yaml:1: file: must be of type object",
		"playbooks: []\n---\nplaybooks: []":                    "f.yaml:3: must have only one YAML document",
		"playbooks:\n- {name: rollback, disabled: true}":       `f.yaml:2: playbooks[0]: steps is required, because "rollback" is not a built-in`,
		"playbooks:\n- {name: rollback-bad-deploy, match: {}}": "steps is required with match",
		"playbooks:\n- name: a\n  steps:":                      "f.yaml:3: playbooks[0].steps: must be of type array",
		strings.Repeat("#", maxFileBytes+1):                    "file exceeds",
	} {
		_, err := parse(text)
		require.ErrorContains(t, err, want)
	}
}

func TestDirectoryReportsErrorsOfAllFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.yaml": "playbooks:\n- {name: x, steps: []}\n- {name: y, mode: z}\n- {name: z, when: '1', steps: []}",
		"b.yml":  "playbooks:\n\n- {name: x, steps: []}", ".hidden.yaml": "{", "README.md": "{",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}

	files, err := Read(dir)
	require.NoError(t, err)
	_, err = Parse(files)
	require.Regexp(t, `^\S+a.yaml:3: .*\n\S+a.yaml:4: .*\n\S+b.yml:3: .*"x" is already defined at \S+a.yaml:2$`, err)

	first, err := Read(files[0].Name)
	require.NoError(t, err)
	require.True(t, Equal(first, files[:1]))
	first[0].Text[0]++
	require.False(t, Equal(first, files[:1]))

	_, err = Read(filepath.Join(dir, "missing"))
	require.ErrorIs(t, err, os.ErrNotExist)
}

// Parse rejects whatever the schema rejects. This test checks that it reads whatever the schema allows.
func TestSchemaAgreesWithGoTypes(t *testing.T) {
	c := newCompiler()
	properties := func(name string) []string {
		return slices.Collect(maps.Keys(c.MustCompile(schemaURL + "#/$defs/" + name).Properties))
	}

	for name, typ := range map[string]reflect.Type{"playbook": reflect.TypeFor[entry](), "match": reflect.TypeFor[selector]()} {
		var fields []string
		for _, f := range reflect.VisibleFields(typ) {
			fields = append(fields, f.Tag.Get("yaml"))
		}
		require.ElementsMatch(t, fields, properties(name))
	}

	words := func(enum map[int32]string, prefix string) (out []string) {
		for n, name := range enum {
			if n != 0 {
				out = append(out, strings.ToLower(strings.TrimPrefix(name, prefix)))
			}
		}
		return out
	}
	require.ElementsMatch(t, words(remediationv1.ActionKind_name, "ACTION_KIND_"), properties("step"))
	require.ElementsMatch(t, words(remediationv1.Mode_name, "MODE_"), c.MustCompile(schemaURL+"#/$defs/playbook/properties/mode").Enum.Values)
	var faultTypes []string
	for _, f := range knowledge.Default().Faults {
		faultTypes = append(faultTypes, string(f.Kind))
	}
	require.ElementsMatch(t, faultTypes, c.MustCompile(schemaURL+"#/$defs/faultTypes/items").Enum.Values)
}

func TestDocumentedExamplesAreValid(t *testing.T) {
	text, err := os.ReadFile("../../../docs/how-to/remediation.md")
	require.NoError(t, err)

	examples := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(text), -1)
	require.NotEmpty(t, examples)

	for _, example := range examples {
		_, err := parse(example[1])
		require.NoError(t, err)
	}
}
