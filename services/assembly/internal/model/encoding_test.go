package model

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func TestSummaryRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		summary := &TraceSummary{Proto: &assemblyv1.TraceSummary{TraceId: rapid.String().Draw(t, "id")}, MoreGroups: rapid.Bool().Draw(t, "more")}
		for range rapid.IntRange(0, 5).Draw(t, "groups") {
			summary.Groups = append(summary.Groups, Group{rapid.String().Draw(t, "s"), rapid.String().Draw(t, "o"), rapid.Bool().Draw(t, "f")})
		}

		b, err := AppendSummary(nil, summary)
		require.NoError(t, err)
		got, err := ParseSummary(b)
		require.NoError(t, err)
		require.True(t, proto.Equal(summary.Proto, got.Proto))
		require.Equal(t, summary.Groups, got.Groups)
		require.Equal(t, summary.MoreGroups, got.MoreGroups)
		_, err = ParseSummary(b[:rapid.IntRange(0, len(b)-1).Draw(t, "cut")])
		require.Error(t, err)
	})
}

func TestChunkRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spans := Spans{Request: rapid.SliceOf(rapid.Byte()).Draw(t, "request")}
		for range rapid.IntRange(0, 4).Draw(t, "arrivals") {
			spans.Arrivals = append(spans.Arrivals, Arrival{rapid.Uint64().Draw(t, "spans"), rapid.Int64().Draw(t, "time")})
			spans.Tenant = rapid.String().Draw(t, "tenant")
		}

		kind := ChunkKind(rapid.IntRange(0, 2).Draw(t, "kind"))
		got, gotKind, err := ParseChunk(AppendChunk(nil, &spans, kind))
		require.NoError(t, err)
		require.Equal(t, kind, gotKind)
		require.Equal(t, spans.Arrivals, got.Arrivals)
		require.Equal(t, string(spans.Request), string(got.Request))
	})
}
