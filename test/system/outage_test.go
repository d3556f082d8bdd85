package system

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// requestInterval is the time between the requests of an outage.
const requestInterval = 200 * time.Millisecond

// outage is a service whose requests fail from some time on, while Triflow is restarted. Like an SDK, it repeats an export
// until that is acknowledged.
type outage struct {
	start, faultStart time.Time
	// acknowledged is the number of requests whose spans were accepted. Only one goroutine may export at a time.
	acknowledged int

	// flags configures a webhook that records notifications, and a plan for each incident.
	flags         []string
	notifications *output
}

func newOutage(t *testing.T, faultStart time.Time) *outage {
	flags, notifications := startNotificationSink(t)

	return &outage{
		start: faultStart.Add(-5 * time.Minute), faultStart: faultStart,
		flags: append(flags, webhookPlaybookFlags(t)...), notifications: notifications,
	}
}

func traceOfRequest(n int) []byte {
	id := binary.BigEndian.AppendUint64(nil, uint64(n+1)*0x9e3779b97f4a7c15)
	return slices.Concat(id, id)
}

// export sends the spans of all requests that have ended and are not yet acknowledged.
func (o *outage) export(url string) {
	var spans []*tracepb.Span

	for n := o.acknowledged; n < int(time.Since(o.start)/requestInterval); n++ {
		at, trace := o.start.Add(time.Duration(n)*requestInterval), traceOfRequest(n)

		span := &tracepb.Span{
			TraceId: trace, SpanId: trace[:8], Name: "GET /cart", Kind: tracepb.Span_SPAN_KIND_SERVER,
			StartTimeUnixNano: uint64(at.UnixNano()), EndTimeUnixNano: uint64(at.Add(20 * time.Millisecond).UnixNano()),
		}
		if at.After(o.faultStart) {
			span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		}

		spans = append(spans, span)
	}

	client := http.Client{Timeout: 5 * time.Second}
	request := spanPayload(resourceWith("service.name", "cart"), spans...)

	resp, err := client.Post(url+request.path, "application/x-protobuf", bytes.NewReader(request.body))
	if err != nil {
		return
	}
	defer resp.Body.Close()

	if resp.StatusCode == http.StatusOK {
		o.acknowledged += len(spans)
	}
}

// exportTo exports to an OTLP/HTTP endpoint until stop is called, or the test ends.
func (o *outage) exportTo(t *testing.T, url string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())

	var exporter sync.WaitGroup

	exporter.Go(func() {
		for tick := time.Tick(requestInterval); ctx.Err() == nil; <-tick {
			o.export(url)
		}
	})

	return func() {
		cancel()
		exporter.Wait()
	}
}

// events returns the IDs of the notifications of one type. A notification that is delivered again counts once.
func (o *outage) events(t *testing.T, eventType string) (ids []string) {
	for line := range strings.Lines(o.notifications.String()) {
		var event struct{ ID, Type string }
		require.NoError(t, json.Unmarshal([]byte(line), &event))

		if event.Type == eventType && !slices.Contains(ids, event.ID) {
			ids = append(ids, event.ID)
		}
	}

	return ids
}

func (o *outage) awaitPage(s *system) {
	s.gateway.await(diagnosisTimeout, "a page", func() bool { return len(o.events(s.t, "incident.opened")) > 0 })
}

// approvePlan returns the ID of the plan as soon as its approval is acknowledged.
func (s *system) approvePlan() (id string) {
	s.gateway.await(diagnosisTimeout, "an approved plan", func() bool { // a revised diagnosis replaces the plan
		var list struct {
			Remediations []struct{ ID, PlanHash string }
		}
		if s.get("/api/v1/remediations?state=REMEDIATION_STATE_PLANNED", &list) != http.StatusOK || len(list.Remediations) == 0 {
			return false
		}

		id = list.Remediations[0].ID
		body := fmt.Sprintf(`{"planHash": %q, "approver": "ann"}`, list.Remediations[0].PlanHash)

		return doJSON(s.t, http.MethodPost, s.rest+"/api/v1/remediations/"+id+":approve", body, nil) == http.StatusOK
	})

	return id
}

// requireNothingLost checks the spans, the page and an approved plan. The exports must have stopped.
func (o *outage) requireNothingLost(s *system, planID string) {
	s.gateway.await(time.Minute, "the step of the approved plan", func() bool {
		_, plan := s.getText("/api/v1/remediations/" + planID)
		return strings.Contains(plan, "STEP_STATE_APPLIED")
	})

	for n := range o.acknowledged {
		trace := hex.EncodeToString(traceOfRequest(n))

		if s.spans(trace) != 1 {
			s.gateway.await(2*time.Minute, fmt.Sprint("the span of request ", n), func() bool { return s.spans(trace) == 1 })
		}
	}

	require.Len(s.t, s.incidents(), 1)
	require.Len(s.t, o.events(s.t, "incident.opened"), 1, "%s", o.notifications)
	require.Empty(s.t, o.events(s.t, "incident.resolved"), "%s", o.notifications)

	s.t.Logf("%d spans were acknowledged and stored", o.acknowledged)
}
