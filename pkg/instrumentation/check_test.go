package instrumentation

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/id"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const ms = int64(time.Millisecond)

// exchange is a request to web, which calls orders and a database. It has no gaps.
type exchange struct {
	n                            int
	request, call, callee, query Span
}

func newExchange(n int, start int64) *exchange {
	span := func(service string, kind Kind, name string, from, to int64) Span {
		return Span{
			Trace: id.Trace{1, byte(n)}, Service: service, Language: "go", HasVersion: true, HasInstance: true, HasStatement: true,
			Kind: kind, Name: name, Start: start + from*ms, End: start + to*ms, IsHTTP: true, Peer: "10.0.0.1",
		}
	}

	e := &exchange{
		n:       n,
		request: span("web", Request, "POST /checkout", 0, 50),
		call:    span("web", Call, "POST", 5, 35),
		callee:  span("orders", Request, "POST /orders", 7, 33),
		query:   span("web", Query, "SELECT", 40, 45),
	}
	e.request.IsRoot = true
	e.call.HasCallee = true

	return e
}

// split moves the callee to a trace of its own, and delays it.
func (e *exchange) split(delay int64) {
	e.call.HasCallee = false
	e.callee.Trace[0] = 2
	e.callee.IsRoot = true
	e.callee.Start += delay
	e.callee.End += delay
}

func completeService(name string) Service {
	return Service{ID: name, HasTraces: true, HasMetrics: true, HasLogs: true, Requests: 500, Observed: time.Hour, History: time.Hour}
}

func sampleOf(exchanges int, interval int64, edit func(*exchange)) *Sample {
	sample := new(Sample)

	for n := range exchanges {
		e := newExchange(n, int64(n)*interval)
		edit(e)

		for _, s := range []*Span{&e.request, &e.call, &e.callee, &e.query} {
			sample.Add(s)
		}
	}
	return sample
}

// describe returns the five answers and the violated rules of a service.
func describe(service Service, sample *Sample) string {
	result := Check([]Service{service}, sample).GetServices()[0]
	names := map[assemblyv1.Answerable]string{yes: "yes", partly: "partly", unknown: "unknown", no: "no"}

	var words []string
	for _, q := range result.GetQuestions() {
		words = append(words, names[q.GetAnswerable()])
	}

	for _, gap := range result.GetGaps() {
		words = append(words, gap.GetRule())
	}
	return strings.Join(words, " ")
}

const noGaps = "yes yes yes yes yes"

func TestRulesAboutSpans(t *testing.T) {
	const lost = "partly no yes partly yes propagation"

	for name, c := range map[string]struct {
		edit func(*exchange)
		want string
	}{
		"complete":           {func(*exchange) {}, noGaps},
		"number in the name": {func(e *exchange) { e.request.Name = fmt.Sprint("GET /orders/", e.n) }, "no yes partly partly yes span-names route"},
		"constant number":    {func(e *exchange) { e.request.Name = "GET /api/2024-01/orders" }, noGaps},
		"API versions":       {func(e *exchange) { e.request.Name = fmt.Sprintf("GET /v%d/orders", e.n%9) }, noGaps},
		"no route":           {func(e *exchange) { e.request.Name = "GET" }, "partly yes yes partly yes route"},
		"client roots":       {func(e *exchange) { e.query.IsRoot = true }, "partly partly yes yes yes client-roots"},
		"orphans":            {func(e *exchange) { e.request.IsOrphan = true }, "yes partly yes yes yes orphans"},
		"some orphans":       {func(e *exchange) { e.request.IsOrphan = e.n < 20 }, noGaps},
		"no address":         {func(e *exchange) { e.query.Peer = "" }, "yes partly yes yes yes peer-address"},
		"answered call":      {func(e *exchange) { e.call.Peer = "" }, noGaps},
		"no version":         {func(e *exchange) { e.request.HasVersion = false }, "yes yes yes yes partly version"},
		"no instance":        {func(e *exchange) { e.request.HasInstance = false }, "yes yes yes partly yes instance"},
		"no statement":       {func(e *exchange) { e.query.HasStatement = false }, "yes yes partly yes yes statement"},
		"bare errors":        {func(e *exchange) { e.query.Failed = true }, "yes yes partly yes yes error-details"},
		"one bare error":     {func(e *exchange) { e.query.Failed = e.n == 0 }, "yes yes unknown yes yes"},
		"lost context":       {func(e *exchange) { e.split(0) }, lost},
		"untraced producer":  {func(e *exchange) { e.request.Kind = Job }, noGaps},
		"traced producer": {func(e *exchange) {
			e.request.Kind = Job
			e.callee.Kind = Send
		}, "yes partly yes yes yes message-context"},
		"lost context with clock skew": {func(e *exchange) {
			e.split(300 * ms)
			e.call.Peer = "orders.shop.svc.cluster.local"
		}, lost},
		"external API with the name of a service": {func(e *exchange) {
			e.split(300 * ms)
			e.call.Peer = "orders.example.com"
		}, noGaps},
		"concurrent request for another path": {func(e *exchange) {
			e.split(0)
			e.call.Path = "/v1/charges"
			e.callee.Path = "/orders"
		}, noGaps},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, describe(completeService("web"), sampleOf(100, 1000*ms, c.edit)))
		})
	}
}

func TestIndependentTrafficIsNotLostContextAtAnyRate(t *testing.T) {
	const exchanges = 200

	random := rand.New(rand.NewPCG(1, 2))

	for interval := ms; interval < 1000*ms; interval *= 2 {
		sample := sampleOf(exchanges, interval, func(e *exchange) { e.split(random.Int64N(exchanges*interval) - e.request.Start) })
		require.Equal(t, noGaps, describe(completeService("web"), sample), time.Duration(interval))
	}
}

func TestRulesAboutServices(t *testing.T) {
	sample := sampleOf(100, ms, func(*exchange) {})

	for want, edit := range map[string]func(*Service){
		"partly partly partly no unknown traces":         func(s *Service) { s.HasTraces = false },
		"yes yes partly yes yes metrics":                 func(s *Service) { s.HasMetrics = false },
		"yes yes partly yes yes logs":                    func(s *Service) { s.HasLogs = false },
		"partly yes yes partly yes traffic":              func(s *Service) { s.Observed = 24 * time.Hour },
		"unknown yes yes yes yes baseline":               func(s *Service) { s.History = 30 * time.Second },
		"unknown unknown unknown unknown unknown sample": func(s *Service) { s.ID = "unsampled" },
	} {
		service := completeService("web")
		edit(&service)
		require.Equal(t, want, describe(service, sample))
	}
}

func TestGapsAreGroupedOverServices(t *testing.T) {
	sample := sampleOf(20, ms, func(e *exchange) {
		e.request.Name = "POST"
		e.callee.Name = "GET"
		e.callee.Language = "python"
		e.callee.IsStored = e.n == 3
	})

	resp := Check([]Service{completeService("orders"), completeService("web")}, sample)
	require.Len(t, resp.GetGaps(), 1)

	gap := resp.GetGaps()[0]
	require.Equal(t, []string{"orders", "web"}, gap.GetServiceIds())
	require.Equal(t, "40 of 40 sampled HTTP requests are not named after a route.", gap.GetEvidence())
	require.Equal(t, id.Trace{1, 3}.String(), gap.GetExampleTraceId())
	require.Regexp(t, "Python: .* Go: ", gap.GetFix())
	require.NotContains(t, resp.GetServices()[0].GetGaps()[0].GetFix(), "Go: ")
}
