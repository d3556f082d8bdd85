package offline

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// slowAnalysis analyzes one of 25 hours of telemetry per minute, up to a limit.
type slowAnalysis struct {
	start      time.Time
	limitHours int64
}

func (s slowAnalysis) RoundTrip(*http.Request) (*http.Response, error) {
	hours := min(s.limitHours, int64(time.Since(s.start)/time.Minute))

	page := &diagnosisv1.ListIncidentsResponse{AnalyzedUntil: &timestamppb.Timestamp{Seconds: 3600 * hours}}
	if hours == 25 {
		page = &diagnosisv1.ListIncidentsResponse{AnalyzedTime: timestamppb.Now()}
	}

	body, err := proto.Marshal(page)
	header := http.Header{"Content-Type": {"application/proto"}}

	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(bytes.NewReader(body))}, err
}

func doNothing(context.Context) error { return nil }

func TestAnalyzeShowsThePosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var terminal strings.Builder

		client := &http.Client{Transport: slowAnalysis{start: time.Now(), limitHours: 25}}
		require.NoError(t, Analyze(t.Context(), Services{Client: client, StartAnalysis: doNothing}, &Progress{out: &terminal}))
		require.Contains(t, terminal.String(), "Analyzing: 1970-01-01T11:00:00Z (11m30s elapsed)")
	})
}

func TestAnalyzeFailsIfThePositionStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &http.Client{Transport: slowAnalysis{start: time.Now(), limitHours: 3}}
		require.EqualError(t, Analyze(t.Context(), Services{Client: client, StartAnalysis: doNothing}, nil), "wait for analysis: no progress for 10m0s")
	})
}
