package objectdiff

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	"pgregory.net/rapid"
	"sigs.k8s.io/yaml"
)

func isMasked(s string) bool { return s == "masked" }

func parse(t *testing.T, text string) (object map[string]any) {
	t.Helper()
	require.NoError(t, yaml.Unmarshal([]byte(text), &object))
	return object
}

// apply uses the implementation of the API server.
func apply(t require.TestingT, patch []Operation, object map[string]any) (result map[string]any, err error) {
	encoded, err := json.Marshal(patch)
	require.NoError(t, err)

	decoded, err := jsonpatch.DecodePatch(encoded)
	require.NoError(t, err)

	data, err := json.Marshal(object)
	require.NoError(t, err)

	if data, err = decoded.Apply(data); err != nil {
		return nil, err
	}
	return result, json.Unmarshal(data, &result)
}

func objects(depth int) *rapid.Generator[map[string]any] {
	return rapid.MapOfN(rapid.SampledFrom([]string{"name", "a", "b.c/d", "e~0"}), values(depth), 0, 4)
}

func values(depth int) *rapid.Generator[any] {
	leaves := rapid.SampledFrom([]any{"", "x", "y", "1", 0.0, 1.0, false, true})
	if depth == 0 {
		return leaves
	}

	return rapid.OneOf(leaves, objects(depth-1).AsAny(), rapid.SliceOfN(rapid.OneOf(leaves, objects(depth-1).AsAny()), 0, 4).AsAny())
}

func TestPatchTurnsOneObjectIntoAnother(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		from, to := objects(3).Draw(t, "from"), objects(3).Draw(t, "to")

		patch, omitted := Patch(from, to, isMasked)
		require.Empty(t, omitted)

		result, err := apply(t, patch, from)
		require.NoError(t, err)
		require.Equal(t, to, result)
	})
}

func TestPatchKeepsLaterEditsOfOtherFields(t *testing.T) {
	patch, _ := Patch(parse(t, "env: [{name: A, value: bad}]"), parse(t, "env: [{name: A, value: good}]"), isMasked)

	result, err := apply(t, patch, parse(t, "env: [{name: A, value: bad}, {name: B}]"))
	require.NoError(t, err)
	require.Equal(t, parse(t, "env: [{name: A, value: good}, {name: B}]"), result)

	for _, edited := range []string{"env: [{name: A, value: other}]", "env: [{name: B, value: bad}, {name: A, value: bad}]"} {
		_, err = apply(t, patch, parse(t, edited))
		require.ErrorIs(t, err, jsonpatch.ErrTestFailed, edited)
	}
}

func TestPatchNeitherTestsNorWritesHiddenValues(t *testing.T) {
	from := parse(t, "{env: [{name: NEW, value: masked}, {name: KEY, value: x}], url: masked}")
	to := parse(t, "{env: [{name: OLD, value: masked}, {name: KEY, value: masked}, {name: PLAIN}], url: plain}")

	patch, omitted := Patch(from, to, isMasked)
	require.Equal(t, []string{"env[KEY].value", "env[OLD]"}, omitted)

	result, err := apply(t, patch, parse(t, "{env: [{name: NEW, value: real}, {name: KEY, value: x}], url: real}"))
	require.NoError(t, err)
	require.Equal(t, parse(t, "{env: [{name: KEY, value: x}, {name: PLAIN}], url: plain}"), result)
}
