package importer_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

var update = flag.Bool("update", false, "write the golden files")

func TestImportGolden(t *testing.T) {
	for name, translate := range map[string]func([]byte) (*samplingv1.PolicySet, importer.Report, error){
		"collector.yaml": importer.Collector, "refinery.yaml": importer.Refinery, "refinery.toml": importer.Refinery,
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join("testdata", name)
			b, err := os.ReadFile(path)
			require.NoError(t, err)
			set, lines, err := translate(b)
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
		})
	}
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
	_, _, err := importer.Refinery([]byte("Samplers: {prod: {DeterministicSampler: {SampleRate: 1}}}"))
	require.ErrorContains(t, err, "no sampler for __default__")
	_, _, err = importer.Refinery([]byte("= ["))
	require.Error(t, err)
}

func FuzzImportedSetIsValid(f *testing.F) {
	for _, name := range []string{"collector.yaml", "refinery.yaml", "refinery.toml"} {
		b, err := os.ReadFile(filepath.Join("testdata", name))
		require.NoError(f, err)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, translate := range []func([]byte) (*samplingv1.PolicySet, importer.Report, error){importer.Collector, importer.Refinery} {
			if set, _, err := translate(b); err == nil {
				require.Empty(t, policy.Validate(set))
			}
		}
	})
}
