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

	"github.com/triflow/triflow/pkg/eventtime"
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

// Services gives access to the services that run in this process on a finite input.
type Services struct {
	// Client reaches OTLPAddress and GatewayAddress.
	Client *http.Client
	// Flush stores the open traces, and the counts of all spans and logs, without waiting for timers. All spans must
	// have been delivered, and all logs acknowledged.
	Flush func(context.Context) error
	// StartAnalysis begins the search for incidents. It may be called once, after Flush.
	StartAnalysis func(context.Context) error
}

// checkpointInterval is the event time after which Send waits for the requests before the previous checkpoint.
// No signal is then more than two intervals ahead of another, so none counts as late.
const checkpointInterval = eventtime.MaxLateness / 2

// Send exports the requests of in, sorted by time, and waits until they are stored and counted. It returns
// warnings about items that the services did not keep.
func Send(ctx context.Context, services Services, in *Input, progress *Progress) (warnings []string, err error) {
	defer progress.clear()

	s := sender{client: services.Client, ingestion: ingestionv1connect.NewIngestionServiceClient(services.Client, GatewayURL)}
	sent := 0

	err = in.requests.merge(func(r otlpfile.Request) error {
		at := time.Unix(0, int64(r.FirstUnixNano()))
		if err := in.sampling.observe(r); err != nil {
			return fmt.Errorf("read %s: %w", r.Signal, err)
		}
		if err := s.send(ctx, r, at); err != nil {
			return fmt.Errorf("ingest %s: %w", r.Signal, err)
		}

		sent++
		progress.ingesting(at, sent, in.requests.count)
		return nil
	})
	if err != nil {
		return nil, err
	}

	if _, err := s.awaitLedger(ctx, isDelivered); err != nil {
		return nil, fmt.Errorf("store telemetry: %w", err)
	}
	if err := services.Flush(ctx); err != nil {
		return nil, err
	}

	ledger, err := s.awaitLedger(ctx, isStored)
	if err != nil {
		return nil, fmt.Errorf("store telemetry: %w", err)
	}
	return losses(ledger), nil
}

// sender holds the state of one call to Send.
type sender struct {
	client    *http.Client
	ingestion ingestionv1connect.IngestionServiceClient
	// checkpointTime is the event time of the last checkpoint, and accepted has the items of each signal until then.
	checkpointTime time.Time
	accepted       [otlp.SignalMetrics + 1]uint64
}

// send exports a request with the event time at.
func (s *sender) send(ctx context.Context, r otlpfile.Request, at time.Time) error {
	if at.Sub(s.checkpointTime) >= checkpointInterval {
		if err := s.checkpoint(ctx, at); err != nil {
			return err
		}
	}
	return s.wait(ctx, func() (bool, error) { return export(ctx, s.client, r) })
}

// checkpoint waits until the services have received the items before the previous checkpoint. The later ones
// keep the services busy meanwhile.
func (s *sender) checkpoint(ctx context.Context, at time.Time) error {
	ledger, err := s.awaitLedger(ctx, func(signal otlp.Signal, l *ingestionv1.SignalLedger) bool {
		return l.GetOutcomes().GetReceived() >= s.accepted[signal]
	})
	if err != nil {
		return err
	}

	for i, signal := range ledger.GetSignals() {
		s.accepted[i] = signal.GetAccepted()
	}

	s.checkpointTime = at
	return nil
}

// awaitLedger returns the first ledger in which all signals satisfy a condition.
func (s *sender) awaitLedger(ctx context.Context, isDone func(otlp.Signal, *ingestionv1.SignalLedger) bool) (ledger *ingestionv1.GetLedgerResponse, err error) {
	err = s.wait(ctx, func() (bool, error) {
		ledger, err = s.ledger(ctx)
		if err != nil {
			return false, err
		}

		for i, signal := range ledger.GetSignals() {
			if !isDone(otlp.Signal(i), signal) {
				return false, nil
			}
		}
		return true, nil
	})
	return ledger, err
}

// wait waits for isDone as long as the services process items.
func (s *sender) wait(ctx context.Context, isDone func() (bool, error)) error {
	return wait(ctx, isDone, func() (processed int64, err error) {
		ledger, err := s.ledger(ctx)
		for _, signal := range ledger.GetSignals() {
			processed += int64(signal.GetOutcomes().GetReceived()) - int64(signal.GetOutcomes().GetPending())
		}
		return processed, err
	})
}

func (s *sender) ledger(ctx context.Context) (*ingestionv1.GetLedgerResponse, error) {
	resp, err := s.ingestion.GetLedger(ctx, connect.NewRequest(new(ingestionv1.GetLedgerRequest)))
	if err != nil {
		return nil, err
	}
	return resp.Msg, nil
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

// isDelivered reports whether a signal is ready for Services.Flush. Spans are acknowledged only afterward.
func isDelivered(signal otlp.Signal, l *ingestionv1.SignalLedger) bool {
	if signal == otlp.SignalTraces {
		return l.GetBacklog() == 0
	}

	return l.GetDone() >= l.GetAccepted()
}

func isStored(_ otlp.Signal, l *ingestionv1.SignalLedger) bool {
	return l.GetOutcomes().GetReceived() >= l.GetAccepted() && l.GetOutcomes().GetPending() == 0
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
