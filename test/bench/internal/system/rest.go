package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/harness/program"
)

var errUnavailable = errors.New("service unavailable")

// call sends a REST request, without a body if in is nil. Unknown response fields are ignored,
// because the server may be a different version.
func (t *triflow) call(ctx context.Context, method, path string, in, out proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	var body io.Reader
	if in != nil {
		b, err := protojson.Marshal(in)
		if err != nil {
			return fmt.Errorf("%s %s: %w", method, path, err)
		}

		body = bytes.NewReader(b)
	}

	req, err := http.NewRequestWithContext(ctx, method, t.rest+path, body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	if resp.StatusCode == http.StatusServiceUnavailable {
		return fmt.Errorf("%s %s: %w: %s", method, path, errUnavailable, b)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, b)
	}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(b, out); err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	return nil
}

// setSamplingRatio replaces the policies with a single probabilistic one.
func (t *triflow) setSamplingRatio(ctx context.Context, ratio float64) error {
	return t.setPolicies(ctx, &samplingv1.PolicySet{Policies: []*samplingv1.Policy{{
		Name: "share", Rule: &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: ratio}},
	}}})
}

// setPolicies retries while sampling replays its log.
func (t *triflow) setPolicies(ctx context.Context, set *samplingv1.PolicySet) error {
	ctx, cancel := context.WithTimeout(ctx, harness.ReadyTimeout)
	defer cancel()

	for {
		err := t.updatePolicies(ctx, set)
		if !errors.Is(err, errUnavailable) || program.Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

func (t *triflow) updatePolicies(ctx context.Context, set *samplingv1.PolicySet) error {
	const path = "/api/v1/sampling/policies"
	var current samplingv1.GetPolicySetResponse
	if err := t.call(ctx, http.MethodGet, path, nil, &current); err != nil {
		return err
	}
	return t.call(ctx, http.MethodPut, path, &samplingv1.UpdatePolicySetRequest{Etag: current.GetPolicySet().GetEtag(), PolicySet: set},
		&samplingv1.UpdatePolicySetResponse{})
}

// ledgers holds the span ledgers of ingestion and assembly.
type ledgers struct {
	ingestion *ingestionv1.SignalLedger
	assembly  *assemblyv1.GetLedgerResponse
}

func (t *triflow) ledgers(ctx context.Context) (ledgers, error) {
	var in ingestionv1.GetLedgerResponse
	if err := t.call(ctx, http.MethodGet, "/api/v1/ingestion/ledger", nil, &in); err != nil {
		return ledgers{}, err
	}
	if len(in.GetSignals()) == 0 {
		return ledgers{}, fmt.Errorf("ingestion ledger is empty")
	}

	l := ledgers{ingestion: in.GetSignals()[0], assembly: &assemblyv1.GetLedgerResponse{}}
	return l, t.call(ctx, http.MethodGet, "/api/v1/ledger", nil, l.assembly)
}

// drained reports whether every accepted span has been stored or dropped.
func (l ledgers) drained() bool {
	return l.assembly.GetPending() == 0 && l.ingestion.GetBacklog() == 0 && l.ingestion.GetDone() == l.ingestion.GetAccepted()
}

// check verifies that drained ledgers account for exactly the acknowledged spans.
func (l ledgers) check(acknowledged uint64) error {
	dropped := uint64(0)
	for _, d := range l.assembly.GetDropped() {
		dropped += d.GetSpans()
	}

	sum := l.assembly.GetKept() + dropped + l.assembly.GetDuplicates() + l.assembly.GetPending()
	switch {
	case l.ingestion.GetAccepted() != acknowledged:
		return fmt.Errorf("ingestion ledger: %d spans accepted, want the %d acknowledged", l.ingestion.GetAccepted(), acknowledged)
	case l.assembly.GetReceived() != acknowledged:
		return fmt.Errorf("assembly ledger: %d spans received, want the %d acknowledged", l.assembly.GetReceived(), acknowledged)
	case sum != l.assembly.GetReceived():
		return fmt.Errorf("assembly ledger: kept %d + dropped %d + duplicates %d + pending %d = %d, want the %d received",
			l.assembly.GetKept(), dropped, l.assembly.GetDuplicates(), l.assembly.GetPending(), sum, l.assembly.GetReceived())
	case l.assembly.GetDuplicates() != 0:
		return fmt.Errorf("assembly ledger: %d duplicates, want none", l.assembly.GetDuplicates())
	}
	return nil
}
