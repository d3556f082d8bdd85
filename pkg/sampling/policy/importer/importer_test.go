package importer_test

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/policy/importer"
)

var update = flag.Bool("update", false, "write the golden files")

func TestImportGolden(t *testing.T) {
	const path = "testdata/collector.yaml"
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	set, lines, err := importer.Collector(b)
	require.NoError(t, err)
	require.Empty(t, policy.Validate(set))
	text, err := policy.Write(set)
	require.NoError(t, err)
	again, err := policy.Read(text)
	require.NoError(t, err)
	require.True(t, proto.Equal(set, again))
	var got strings.Builder
	for _, l := range lines {
		got.WriteString("# " + l.String() + "\n")
	}
	got.Write(text)
	if *update {
		require.NoError(t, os.WriteFile(path+".golden", []byte(got.String()), 0o644))
	}

	want, err := os.ReadFile(path + ".golden")
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}

func TestRejectsUnrecognizedInput(t *testing.T) {
	for text, want := range map[string]string{
		"":                        "top level must be a mapping",
		"- a":                     "top level must be a mapping",
		"processors: {batch: {}}": "no processor tail_sampling",
		"a: &a [*a]":              "contains itself",
		"a: [":                    "did not find",
	} {
		_, _, err := importer.Collector([]byte(text))
		require.ErrorContains(t, err, want, text)
	}
}

func FuzzImportedSetIsValid(f *testing.F) {
	b, err := os.ReadFile("testdata/collector.yaml")
	require.NoError(f, err)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		if set, _, err := importer.Collector(b); err == nil {
			require.Empty(t, policy.Validate(set))
		}
	})
}
