package offline

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/ctxtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/proto/gen/triflow/ingestion/v1/ingestionv1connect"
)

// Addresses of the services on a Network.
const (
	OTLPAddress    = "ingestion:4318"
	GatewayAddress = "localhost:8080"
	GatewayURL     = "http://" + GatewayAddress
)

const (
	pollInterval = 200 * time.Millisecond
	// waitTimeout limits each request and each wait. It allows for a backlog of several GiB.
	waitTimeout = 10 * time.Minute
)

// Send exports the requests and waits until they are stored. It returns warnings about items that
// the services did not keep.
func Send(ctx context.Context, client *http.Client, requests []otlpfile.Request) (warnings []string, err error) {
	for _, r := range requests {
		if err := poll(ctx, func(ctx context.Context) (bool, error) { return export(ctx, client, r) }); err != nil {
			return nil, fmt.Errorf("ingest %s: %w", r.Signal, err)
		}
	}

	ingestion := ingestionv1connect.NewIngestionServiceClient(client, GatewayURL)
	err = poll(ctx, func(ctx context.Context) (bool, error) {
		ledger, err := ingestion.GetLedger(ctx, connect.NewRequest(new(ingestionv1.GetLedgerRequest)))
		if err != nil {
			return false, err
		}

		warnings = losses(ledger.Msg)
		for _, signal := range ledger.Msg.GetSignals() {
			if inProgress(signal) {
				return false, nil
			}
		}
		return true, nil
	})
	if err != nil {
		return nil, fmt.Errorf("store telemetry: %w", err)
	}
	return warnings, nil
}

// export sends one request. It returns false without an error if ingestion asks for a retry.
func export(ctx context.Context, client *http.Client, r otlpfile.Request) (accepted bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+OTLPAddress+"/v1/"+r.Signal.String(), bytes.NewReader(r.Body))
	if err != nil {
		return false, err
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	resp, err := client.Do(req)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	switch resp.StatusCode {
	case http.StatusOK:
		return true, err
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return false, err
	}
	var reason spb.Status
	_ = proto.Unmarshal(body, &reason) // the HTTP status is sufficient without it
	return false, fmt.Errorf("%s: %s", resp.Status, reason.GetMessage())
}

func inProgress(s *ingestionv1.SignalLedger) bool {
	return s.GetOutcomes().GetReceived() < s.GetAccepted() || s.GetOutcomes().GetPending() > 0
}

func losses(ledger *ingestionv1.GetLedgerResponse) (warnings []string) {
	// Other rejections are retried, or are reported when the files are read.
	const future = "future_timestamp"
	for i, s := range ledger.GetSignals() {
		counts := map[string]uint64{future: s.GetOutcomes().GetUnanalyzed()[future]}
		maps.Copy(counts, s.GetOutcomes().GetDiscarded())

		for _, r := range s.GetRejected() {
			if r.GetReason() == future {
				counts[future] += r.GetItems()
			}
		}

		for _, reason := range slices.Sorted(maps.Keys(counts)) {
			if counts[reason] > 0 {
				warnings = append(warnings, fmt.Sprintf("%s: %d items were not analyzed: %s", otlp.Signal(i), counts[reason], reason))
			}
		}
	}
	return warnings
}

func poll(ctx context.Context, done func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()

	for range ctxtime.TicksFromNow(ctx, pollInterval) {
		if ok, err := done(ctx); ok || err != nil {
			return err
		}
	}
	return ctx.Err()
}
