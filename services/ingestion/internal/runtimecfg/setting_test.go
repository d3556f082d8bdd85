package runtimecfg

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// scriptedSource returns the next text on each read.
type scriptedSource struct{ texts []string }

func (*scriptedSource) String() string { return "scripted" }

func (s *scriptedSource) read() (text []byte, version string, err error) {
	text = []byte(s.texts[0])
	s.texts = s.texts[1:]
	return text, "", nil
}

func (*scriptedSource) commit() {}

func TestPartialWriteIsNotApplied(t *testing.T) {
	var used []string
	s := &Setting{source: &scriptedSource{[]string{"mask: all", "", "mas", "mask: some", "mask: some", "mask: some"}}, apply: func(text []byte) error {
		used = append(used, string(text))
		return nil
	}}

	for range 6 {
		require.NoError(t, s.poll())
	}
	require.Equal(t, []string{"mask: all", "mask: some"}, used)
}

func TestRejectedContentIsRetried(t *testing.T) {
	const all = 2*pollsPerRetry + 1
	tries := 0
	s := &Setting{source: &scriptedSource{slices.Repeat([]string{"ca_file: /late"}, all+1)}, apply: func([]byte) error {
		if tries++; tries < 3 {
			return errors.New("no such file")
		}
		return nil
	}}

	for range all - 1 {
		require.ErrorContains(t, s.poll(), "no such file")
	}
	require.NoError(t, s.poll())
	require.NoError(t, s.poll())
	require.Equal(t, 3, tries)
}

func TestStaleDocumentVersionIsIgnored(t *testing.T) {
	version := func(n uint64) *samplingv1.Document {
		return &samplingv1.Document{Name: "routes", Version: n, UpdateTime: timestamppb.New(time.Unix(int64(n), 0))}
	}
	d := &document{name: "routes"}
	for _, n := range []uint64{4, 5, 4, 5} {
		d.update(version(n))
	}
	require.EqualValues(t, 5, d.latest.GetVersion())
}

func TestAppliedVersionIsCachedDespiteNewerVersion(t *testing.T) {
	d := &document{name: "routes", file: filepath.Join(t.TempDir(), "cache")}
	d.update(&samplingv1.Document{Name: "routes", Version: 1})
	s := &Setting{source: d, apply: func([]byte) error {
		d.update(&samplingv1.Document{Name: "routes", Version: 2, Deleted: true})
		return nil
	}}
	require.NoError(t, s.poll())

	data, err := os.ReadFile(d.file)
	require.NoError(t, err)
	var cached samplingv1.Document
	require.NoError(t, proto.Unmarshal(data, &cached))
	require.EqualValues(t, 1, cached.GetVersion())
}
