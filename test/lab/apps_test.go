//go:build linux

package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/test/lab/internal/app"
)

func TestApplicationsAreValid(t *testing.T) {
	entries, err := os.ReadDir("apps")
	require.NoError(t, err)

	for _, entry := range entries {
		a, err := app.Load(filepath.Join("apps", entry.Name()))
		require.NoError(t, err)

		for _, e := range a.Events {
			for _, kind := range e.Kinds {
				require.NotNil(t, knowledge.Default().Fault(knowledge.Kind(kind)), "%s of %s has the unknown kind %s", e.Name, a.Name(), kind)
			}
		}
	}
}

func TestSealedApplicationCannotFeedTriflow(t *testing.T) {
	_, err := newRun(root, options{app: "keycloak"}, t.Output())
	require.ErrorContains(t, err, "keycloak is sealed")
}

func TestRecordingsAreSmallAndHaveTheDeclaredLabels(t *testing.T) {
	const maxBytes = 6_000_000

	paths, err := filepath.Glob("*/*/faults.json")
	require.NoError(t, err)
	require.NotEmpty(t, paths)

	for _, path := range paths {
		dir := filepath.Dir(path)
		require.LessOrEqual(t, sizeBytes(t, dir), int64(maxBytes), dir)

		a, err := app.Load(filepath.Join("apps", filepath.Base(dir)))
		require.NoError(t, err)

		require.Equal(t, a.Sealed, filepath.Dir(dir) == "sealed", dir)

		labels := readJSON[[]label](t, path)
		require.Len(t, labels, len(a.Events), dir)

		for i, e := range a.Events {
			require.Equal(t, e.Name, labels[i].Name, dir)
			require.ElementsMatch(t, slices.Concat(e.Entities, e.SecondEntities), labels[i].Entities, e.Name)
			require.ElementsMatch(t, e.Kinds, labels[i].Kinds, e.Name)
		}
	}
}

func sizeBytes(t *testing.T, dir string) (size int64) {
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)

	for _, entry := range entries {
		info, err := entry.Info()
		require.NoError(t, err)

		size += info.Size()
	}
	return size
}
