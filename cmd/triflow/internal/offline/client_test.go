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

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/eventtime"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// slowServices accepts any number of requests with one item each, and processes one per minute up to a limit.
type slowServices struct {
	start                         time.Time
	limit, accepted, worstBacklog uint64
}

func (s *slowServices) received() uint64 {
	return min(s.accepted, s.limit, uint64(time.Since(s.start)/time.Minute))
}

func (s *slowServices) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == OTLPAddress {
		s.accepted++
		s.worstBacklog = max(s.worstBacklog, s.accepted-s.received())
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	}

	logs := &ingestionv1.SignalLedger{Accepted: s.accepted, Done: s.received(), Outcomes: &ingestionv1.Outcomes{Received: s.received()}}
	body, err := proto.Marshal(&ingestionv1.GetLedgerResponse{Signals: []*ingestionv1.SignalLedger{{}, logs, {}}})
	header := http.Header{"Content-Type": {"application/proto"}}

	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(bytes.NewReader(body))}, err
}

// sendMinutes sends one log record for each of 25 minutes.
func sendMinutes(t *testing.T, services *slowServices, terminal io.Writer) error {
	var file strings.Builder
	for minute := range 25 {
		file.WriteString(logsAt((minute + 1) * int(time.Minute)))
	}

	in, err := readDir(t, map[string]string{"logs.jsonl": file.String()})
	require.NoError(t, err)

	flush := func(context.Context) error {
		require.EqualValues(t, 25, services.received(), "Flush must follow the last acknowledgment")
		return nil
	}

	_, err = Send(t.Context(), Services{Client: &http.Client{Transport: services}, Flush: flush}, in, &Progress{out: terminal})
	return err
}

func TestSendKeepsPaceWithSlowServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var terminal strings.Builder

		services := &slowServices{start: time.Now(), limit: 25}
		require.NoError(t, sendMinutes(t, services, &terminal))
		require.EqualValues(t, 25, services.received())
		require.EqualValues(t, eventtime.MaxLateness/time.Minute, services.worstBacklog)

		require.Contains(t, terminal.String(), "Ingesting: 1970-01-01T00:11:00Z (44%)")
		require.True(t, strings.HasSuffix(terminal.String(), eraseLine))
	})
}

func TestSendFailsIfServicesStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := sendMinutes(t, &slowServices{start: time.Now()}, io.Discard)
		require.EqualError(t, err, "ingest logs: no progress for 10m0s")
	})
}

func TestWaitLastsAsLongAsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var work int64

		isDone := func() (bool, error) { return work == 5, nil }
		require.NoError(t, wait(t.Context(), isDone, func() (int64, error) {
			work++
			return work, nil
		}))
	})
}

func TestWaitRepeatsACallThatTimedOut(t *testing.T) {
	calls := 0

	isDone := func() (bool, error) {
		calls++
		if calls == 1 {
			return false, connect.NewError(connect.CodeDeadlineExceeded, nil)
		}
		return true, nil
	}

	require.NoError(t, wait(t.Context(), isDone, nil))
	require.Equal(t, 2, calls)
}
