package node

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/ctxtime"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const (
	spanInterval  = 200 * time.Millisecond
	spansPerTrace = 5
	// maxDecisionDelay is the time in which a trace is decided and stored. See docs/reliability.md.
	maxDecisionDelay = time.Minute
)

// numberedSpans sends one span at a time, and repeats it until it is acknowledged. Each request has a
// new connection, so a trace is split over the ingestion pods.
type numberedSpans struct {
	client     *http.Client
	url, token string
	// stop returns when the last request has ended.
	stop func()

	// These fields are valid after stop. The spans from 0 to acknowledged-1 were acknowledged.
	acknowledged, failedRequests int
	longestPause                 time.Duration
}

func (c *services) startNumberedSpans(t *testing.T) *numberedSpans {
	address := shell(t, servicesNamespace, "kubectl get service ingestion -o 'jsonpath={.spec.clusterIP}'", nil)
	s := &numberedSpans{
		client: &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}},
		url:    "https://" + address + ":4318/v1/traces",
		token:  c.sendToken,
	}

	ctx, cancel := context.WithCancel(c.ctx)
	done := make(chan struct{})
	s.stop = func() {
		cancel()
		<-done
	}

	c.loads.Go(func() {
		defer close(done)
		s.run(ctx)
	})
	return s
}

func (s *numberedSpans) run(ctx context.Context) {
	last := time.Now()
	span := numberedSpan(0)

	for range ctxtime.TicksFromNow(ctx, spanInterval) {
		if err := s.export(context.WithoutCancel(ctx), span); err != nil {
			s.failedRequests++
			continue
		}

		s.longestPause = max(s.longestPause, time.Since(last))
		last = time.Now()

		s.acknowledged++
		span = numberedSpan(s.acknowledged)
	}
}

func (s *numberedSpans) export(ctx context.Context, span *tracepb.Span) error {
	name := &commonpb.KeyValue{Key: "service.name", Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: "numbered"}}}
	body, err := proto.Marshal(&tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{{
		Resource:   &resourcepb.Resource{Attributes: []*commonpb.KeyValue{name}},
		ScopeSpans: []*tracepb.ScopeSpans{{Spans: []*tracepb.Span{span}}},
	}}})
	if err != nil {
		return err
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+s.token)
	request.Header.Set("Content-Type", "application/x-protobuf")

	response, err := s.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	return nil
}

// numberedSpan returns span n, which ends now. The first span of each trace is the parent of the others.
func numberedSpan(n int) *tracepb.Span {
	end := time.Now()
	span := &tracepb.Span{
		TraceId: traceID(n), SpanId: spanID(n), Name: "step", Kind: tracepb.Span_SPAN_KIND_INTERNAL,
		StartTimeUnixNano: uint64(end.Add(-time.Millisecond).UnixNano()), EndTimeUnixNano: uint64(end.UnixNano()),
		Attributes: []*commonpb.KeyValue{{Key: "number", Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: int64(n)}}}},
	}

	if root := n - n%spansPerTrace; n != root {
		span.ParentSpanId = spanID(root)
	}
	return span
}

func spanID(n int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)+1) }

// traceID returns the ID of the trace of span n. A hash spreads the traces over the partitions.
func traceID(n int) []byte {
	sum := sha256.Sum256(spanID(n / spansPerTrace))
	return sum[:16]
}

// checkStored reads every trace by its ID, and checks that it has each acknowledged span once.
func (c *services) checkStored(t *testing.T, s *numberedSpans) {
	t.Logf("%d spans were acknowledged, %d requests failed, and the longest pause was %.1f s", s.acknowledged, s.failedRequests, s.longestPause.Seconds())
	require.Positive(t, s.acknowledged)
	c.wait(maxDecisionDelay)

	copies := map[int]int{}
	for n := 0; n < s.acknowledged; n += spansPerTrace {
		var trace assemblyv1.GetTraceResponse
		c.call(t, "traces/"+hex.EncodeToString(traceID(n)), "", &trace)

		for _, resource := range trace.GetResourceSpans() {
			for _, scope := range resource.GetScopeSpans() {
				for _, span := range scope.GetSpans() {
					copies[int(span.GetAttributes()[0].GetValue().GetIntValue())]++
				}
			}
		}
	}

	var lost, doubled []int
	for n := range s.acknowledged {
		if copies[n] == 0 {
			lost = append(lost, n)
		} else if copies[n] > 1 {
			doubled = append(doubled, n)
		}
	}

	assert.Empty(t, lost, "lost spans")
	assert.Empty(t, doubled, "doubled spans")
}
