package app

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLoadNamesTheInvalidField(t *testing.T) {
	const (
		valid = "rate: 1\nprocesses:\n- {name: web, port: 80, command: serve}\n"
		event = "- {name: a, description: b, inject: c}\n"
	)

	for text, want := range map[string]string{
		"rate: 0":                        "rate must be positive, got 0",
		"rate: 1":                        "processes must have 1 to 200 entries, got 0",
		valid + "event: []":              "line 4: field event not found",
		valid + "packages: [postgresql]": `packages[0] must have the form name=version, got "postgresql"`,
		valid + "env: {a.b: c}":          `got "a.b"`,

		valid + "- {name: db}":                                   `process "db": command is required`,
		valid + "- {name: ../db, command: a}":                    "name must match",
		valid + "- {name: load, command: a}":                     "name is already used",
		valid + "- {name: db, command: a, proxied: true}":        "proxied requires port",
		valid + "- {name: api, host: web, port: 80, command: a}": "port 80 of host web is already used by web",

		valid + "events:\n" + event + event:                                       `event "a": name is already used`,
		valid + "events: [{name: a, description: b, inject: c, kinds: [down]}]":   "require entities",
		valid + "events: [{name: a, description: b, inject: c, entities: [web]}]": "a fault requires kinds, fix and revert",
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "app.yaml"), []byte(text), 0o600))

		_, err := Load(dir)
		require.ErrorContains(t, err, want)
	}
}
