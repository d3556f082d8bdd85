package model

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"gonum.org/v1/gonum/stat"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/test/simulation/scenario"
	"github.com/triflow/triflow/test/simulation/telemetry"
)

func parse(t *testing.T, lines ...string) *scenario.Scenario {
	s, err := scenario.Parse(strings.Join(lines, "\n"))
	require.NoError(t, err)

	return s
}

// span is an exported span.
type span struct {
	*tracepb.Span
	start, duration time.Duration
	// text has its service, kind, name, attributes and status, each followed by a space.
	text string
}

// spansOf returns the spans of a scenario, which must have no other signal.
func spansOf(t *testing.T, lines ...string) (spans []span) {
	s := parse(t, append(lines, "set collector metrics=0 logs=0")...)

	file, err := Telemetry(s)
	require.NoError(t, err)

	for len(file) > 0 {
		end := 4 + binary.BigEndian.Uint32(file)

		var request tracepb.TracesData
		require.NoError(t, proto.Unmarshal(file[4:end], &request))

		for _, resource := range request.GetResourceSpans() {
			for _, data := range resource.GetScopeSpans()[0].GetSpans() {
				spans = append(spans, newSpan(s, resource.GetResource().GetAttributes()[0].GetValue().GetStringValue(), data))
			}
		}

		file = file[end:]
	}
	return spans
}

func newSpan(s *scenario.Scenario, service string, data *tracepb.Span) span {
	text := fmt.Sprintf("service=%s %s name=%s ", service, strings.TrimPrefix(data.GetKind().String(), "SPAN_KIND_"), data.GetName())

	for _, a := range data.GetAttributes() {
		value := a.GetValue().GetStringValue()
		if value == "" {
			value = fmt.Sprint(a.GetValue().GetIntValue())
		}

		text += a.GetKey() + "=" + value + " "
	}

	switch data.GetStatus().GetCode() {
	case tracepb.Status_STATUS_CODE_UNSET:
		text += "unset "
	case tracepb.Status_STATUS_CODE_OK:
		text += "OK "
	default:
		text += "ERROR " + data.GetStatus().GetMessage() + " "
	}

	return span{
		Span: data, text: text, start: time.Unix(0, int64(data.GetStartTimeUnixNano())).Sub(s.Start()),
		duration: time.Duration(data.GetEndTimeUnixNano() - data.GetStartTimeUnixNano()),
	}
}

// matching returns the spans that begin after a time and whose text has all parts.
func matching(spans []span, after time.Duration, parts ...string) (found []span) {
	for _, s := range spans {
		lacksPart := slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(s.text, part) })
		if s.start >= after && !lacksPart {
			found = append(found, s)
		}
	}
	return found
}

func ratio(a, b []span) float64 { return float64(len(a)) / float64(len(b)) }

func longest(spans []span) (d time.Duration) {
	for _, s := range spans {
		d = max(d, s.duration)
	}
	return d
}

const busySystem = `
system  traefik -> web -> (redis, postgres, orders -> (mysql, api.pay.example, temporal -> worker -> s3)), cron -> mailer -> kafka -> audit
dialect web=node-pg orders=go-otelsql worker=java
set     orders replicas=2 retries=1 timeout=2s
set     postgres exporter=1
at 30s  orders/1 is down for 20s
at 40s  worker fails by deploy
until   90s`

func TestSameScenarioGivesSameBytes(t *testing.T) {
	encode := func(seed string) []byte {
		file, err := Telemetry(parse(t, busySystem, seed))
		require.NoError(t, err)
		require.NotEmpty(t, file)

		return file
	}

	assert.True(t, slices.Equal(encode("seed 1"), encode("seed 1")))
	assert.False(t, slices.Equal(encode("seed 1"), encode("seed 2")))
}

func TestInstrumentationChangesNoOutcome(t *testing.T) {
	s := parse(t, busySystem)

	assert.Equal(t, run(s, s.Changes, nil), run(s, s.Changes, telemetry.NewRecording(s.Start(), s.Seed)))
}

func TestTruth(t *testing.T) {
	const twoRoutes = "system GET /a: web -> postgres\nsystem GET /b: web -> postgres"

	for name, c := range map[string]struct {
		lines string
		// These are shares of the requests in the last 2 minutes.
		failed, slow, degraded float64
	}{
		"share of errors":             {lines: "system web\nat 1m web fails 30%", failed: 0.3},
		"retries delay":               {lines: "system web -> cart\nset web retries=1\nat 1m cart fails 30%", failed: 0.09, slow: 0.21},
		"optional call":               {lines: "system web -> ads\nset ads optional=1\nat 1m ads is down", degraded: 1},
		"one of two replicas":         {lines: "system web\nset web replicas=2\nat 1m web/2 fails 100%", failed: 0.5},
		"stopped replica is removed":  {lines: "system web\nset web replicas=2\nat 1m web/2 is down", failed: 0.04},
		"one of three clusters":       {lines: "system web -> postgres\nset cluster replicas=3\nat 1m postgres/2 is down", failed: 0.33},
		"one statement":               {lines: twoRoutes + "\nat 1m postgres is slow 300ms on /a", slow: 0.5},
		"lock fills the pool for all": {lines: twoRoutes + "\ndialect web=java\nat 1m postgres locks a table on /a", failed: 0.72, slow: 0.25},
		"timeout ends a wait":         {lines: "system web -> cart\nset web timeout=1s\nat 1m cart waits 3s", failed: 1},
		"twice the work":              {lines: "system web\nat 1m web is slow 16ms"},
		"lost telemetry":              {lines: "system web\nat 1m collector is down"},
	} {
		t.Run(name, func(t *testing.T) {
			s := parse(t, c.lines)

			requests := 0.0

			for _, o := range run(s, nil, nil) {
				if o.start >= time.Minute {
					requests++
				}
			}

			h := Truth(s)[0]
			assert.InDelta(t, c.failed, float64(h.Failed)/requests, 0.06, "failed")
			assert.InDelta(t, c.slow, float64(h.Slow)/requests, 0.06, "slow")
			assert.InDelta(t, c.degraded, float64(h.Degraded)/requests, 0.06, "degraded")

			if harmed := c.failed + c.slow + c.degraded; harmed > 0.2 || harmed == 0 {
				assert.Equal(t, harmed > 0, h.IsSerious())
			}
		})
	}
}

func TestHarmOfSeveralChanges(t *testing.T) {
	for lines, want := range map[string][]bool{
		"at 1m postgres is down\nat 1m orders is down":                            {false, true},
		"at 1m orders fails 100%\nat 1m orders fails 100%":                        {true, false},
		"at 1m orders fails 30%\nat 1m postgres is slow 1s":                       {true, true},
		"at 1m orders is deployed\nat 1m orders waits 20ms\nat 1m web fails":      {false, false, true},
		"at 1m orders fails 100%\nat 62s orders errors=0":                         {false, false},
		"at 1m orders fails 100% for 30s every 20m\nuntil 22m":                    {true},
		"at 1m web is deployed\nat 1m orders pool=1\nat 1m postgres is slow 40ms": {false, true, false},
		"set postgres optional=1\nat 1m postgres is down":                         {true},
	} {
		var got []bool
		for _, h := range Truth(parse(t, "system web -> orders -> postgres", lines)) {
			got = append(got, h.IsSerious())
		}

		assert.Equal(t, want, got, lines)
	}
}

func TestJobsThatAreNeverDoneAreHarm(t *testing.T) {
	h := Truth(parse(t, "system web -> river -> worker", "at 1m worker stops consuming"))[0]

	assert.Zero(t, h.Failed)
	assert.InEpsilon(t, h.Requests/2, h.Slow, 0.05, "each request has one job")
}

func TestLeakExhaustsThePoolAfterItsSize(t *testing.T) {
	spans := spansOf(t, "system web -> postgres", "set web pool=7", "at 1m web leaks connections for 1m")

	queries := matching(spans, time.Minute, "SELECT")
	assert.Len(t, queries, len(matching(queries, 2*time.Minute))+7)
	assert.NotEmpty(t, matching(queries, 2*time.Minute), "the end of the leak frees the connections")
}

func TestBreakerStopsCalls(t *testing.T) {
	callsPerRequest := func(setting string) float64 {
		spans := spansOf(t, "system web -> cart", "set web "+setting, "at 1m cart fails 100%")
		return ratio(matching(spans, time.Minute, "service=cart"), matching(spans, time.Minute, "service=web SERVER"))
	}

	assert.InDelta(t, 3, callsPerRequest("retries=2"), 0.15)
	assert.Less(t, callsPerRequest("breaker=5"), 0.15)
}

func TestHitsReplaceQueries(t *testing.T) {
	spans := spansOf(t, "system web -> (redis, postgres)", "until 5m")

	assert.InDelta(t, 0.2, ratio(matching(spans, 0, "SELECT"), matching(spans, 0, "name=get")), 0.05)
}

func TestRequestsWaitForAWorkerBeforeTheirSpan(t *testing.T) {
	spans := spansOf(t, "system web -> cart", "set cart workers=1 wait=300ms spread=0", "until 3m")

	assert.Less(t, longest(matching(spans, 0, "service=cart")), 800*time.Millisecond)
	assert.Greater(t, longest(matching(spans, 0, "service=web CLIENT")), time.Second)
}

func TestTrafficHasTheCalibratedLevelAndBursts(t *testing.T) {
	const window = 5 * time.Second

	s := parse(t, "system 3/s: web", "clock 51h", "until 1h")

	counts := make([]float64, s.Duration/window)
	for _, o := range run(s, nil, nil) {
		counts[o.start/window]++
	}

	// The web log has 24 % of its peak at 03:00, and independent requests would have a variance equal to the mean. For the
	// visits, the pairs of requests in one window add 2 * 1.5 * 0.176.
	mean, variance := stat.MeanVariance(counts, nil)
	assert.InEpsilon(t, 3*0.24, mean/window.Seconds(), 0.2)
	assert.InDelta(t, 1.53, variance/mean, 0.2)
}

func TestDialects(t *testing.T) {
	const fault = "at 20s "

	for name, c := range map[string]struct {
		lines string
		// Each element has the parts of a span that must, or must not, begin after 25 s.
		present, absent [][]string
	}{
		"caddy says 200 without a backend": {
			lines:   "system caddy -> web\n" + fault + "web is down",
			present: [][]string{{"service=caddy SERVER", "status_code=200", "unset"}}, absent: [][]string{{"CLIENT"}, {"ERROR"}},
		},
		"traefik says 499 when the user gives up": {
			lines:   "system traefik -> web\n" + fault + "web hangs",
			present: [][]string{{"SERVER name=GET ", "status_code=499", "unset"}, {"CLIENT", "server.address=10."}}, absent: [][]string{{"service=web"}},
		},
		"grpc has no address without a connection": {
			lines:   "system web -> cart\ndialect cart=go-grpc\n" + fault + "cart is down",
			present: [][]string{{"CLIENT", "rpc.status_code=UNAVAILABLE"}}, absent: [][]string{{"server.address"}},
		},
		"otelsql has an error span for a successful query": {
			lines:   "system web -> mysql\ndialect web=go-otelsql",
			present: [][]string{{"sql.conn.query", "ERROR driver: skip"}, {"sql.stmt.query", "unset"}}, absent: [][]string{{"sql.conn.query", "unset"}},
		},
		"otelsql has the lock timeout on the next span": {
			lines:   "system web -> mysql\ndialect web=go-otelsql\nset mysql lock-timeout=1s\n" + fault + "mysql locks a table",
			present: [][]string{{"sql.rows", "ERROR Lock wait timeout"}}, absent: [][]string{{"sql.stmt.query", "ERROR"}},
		},
		"gorm has the pool wait in the query span": {
			lines:   "system web -> postgres\ndialect web=go-gorm\n" + fault + "web leaks connections",
			present: [][]string{{"SELECT", "ERROR context deadline exceeded"}},
		},
		"knex has nested spans": {
			lines:   "system web -> mysql\ndialect web=node-knex",
			present: [][]string{{"db.system.name=mysql2 "}, {"db.system.name=mysql "}, {"http.route=/items/:collection"}},
		},
		"knex has no span for a refused login": {
			lines:   "system web -> mysql\ndialect web=node-knex\n" + fault + "mysql denies access",
			present: [][]string{{"INTERNAL", "ERROR Access denied"}}, absent: [][]string{{"CLIENT"}},
		},
		"graphql fails with status 200": {
			lines:   "system web\ndialect web=node-graphql\n" + fault + "web fails",
			present: [][]string{{"INTERNAL", "ERROR Cannot read"}}, absent: [][]string{{"SERVER", "ERROR"}},
		},
		"bullmq has no status": {
			lines:   "system web -> bullmq -> worker\n" + fault + "worker fails 100%",
			present: [][]string{{"CONSUMER"}}, absent: [][]string{{"CONSUMER", "ERROR"}, {"messaging."}},
		},
		"kafka spans stay open": {
			lines:   "system web -> kafka -> worker\n" + fault + "kafka is down",
			present: [][]string{{"SERVER", "status_code=200"}}, absent: [][]string{{"PRODUCER"}},
		},
		"temporal has client and server spans": {
			lines:   "system web -> temporal -> worker",
			present: [][]string{{"CLIENT name=StartWorkflow"}, {"SERVER name=RunWorkflow"}, {"SERVER name=RunActivity"}}, absent: [][]string{{"server.address"}},
		},
		"java agent has old database keys and no status message": {
			lines:   "system web -> postgres\ndialect web=java-agent\n" + fault + "postgres loses a column",
			present: [][]string{{"db.system=postgresql", "db.statement=SELECT", "ERROR"}}, absent: [][]string{{"does not exist"}},
		},
		"java agent has no broker address": {
			lines:   "system web -> kafka -> worker\ndialect web=java-agent worker=java-agent",
			present: [][]string{{"CONSUMER", "messaging.system=kafka", "messaging.operation=process"}}, absent: [][]string{{"server.address"}},
		},
		"micrometer has no error status for a 500": {
			lines:   "system web -> cart\ndialect web=java-micrometer\n" + fault + "cart fails 100%",
			present: [][]string{{"SERVER name=http get /cart", "status=500 unset"}, {"CLIENT name=http get ", "status=500 OK"}},
			absent:  [][]string{{"service=web", " ERROR"}},
		},
		"micrometer has no database attributes": {
			lines:   "system web -> postgres\ndialect web=java-micrometer",
			present: [][]string{{"name=connection"}, {"name=query", "jdbc.query[0]=SELECT", "peer.service=shop"}}, absent: [][]string{{"db."}},
		},
		"micrometer has the pool timeout on the connection span": {
			lines:   "system web -> postgres\ndialect web=java-micrometer\n" + fault + "web leaks connections",
			present: [][]string{{"name=connection", "ERROR HikariPool-1"}}, absent: [][]string{{"name=query", "ERROR"}},
		},
		"lettuce has no error status for a timeout": {
			lines:   "system web -> redis\ndialect web=java-micrometer\nset web timeout=2s\n" + fault + "redis hangs",
			present: [][]string{{"lettuce.command.error", "unset"}}, absent: [][]string{{"db.system=redis", "ERROR"}},
		},
		"django has old database keys": {
			lines:   "system web -> postgres\ndialect web=python-django",
			present: [][]string{{"db.system=postgresql", "net.peer.name=postgres"}}, absent: [][]string{{"server.address"}, {"db.operation"}},
		},
		"envoy has a timeout only on the server span": {
			lines:   "system envoy -> web\nset envoy timeout=2s\n" + fault + "web hangs",
			present: [][]string{{"name=ingress", "status_code=504 response_flags=UT", "ERROR"}, {"name=router web egress", "status_code=0 response_flags=-"}},
			absent:  [][]string{{"CLIENT", "ERROR"}},
		},
		"envoy responds with 503 without a backend": {
			lines:   "system envoy -> web\n" + fault + "web is down",
			present: [][]string{{"SERVER", "status_code=503 response_flags=UF"}, {"CLIENT", "response_flags=UF", "unset"}},
		},
		"celery has no error status for a retry": {
			lines:   "system web -> celery -> worker\n" + fault + "worker fails 100%",
			present: [][]string{{"name=apply_async/worker", "messaging.destination=worker"}, {"name=run/worker", "unset"}, {"name=run/worker", "ERROR"}},
			absent:  [][]string{{"messaging.system"}},
		},
		"pipeline removes addresses": {
			lines:   "system web -> postgres\nset collector address=0",
			present: [][]string{{"SELECT"}}, absent: [][]string{{"server.address"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			spans := spansOf(t, c.lines, "until 70s")

			for _, parts := range c.present {
				assert.NotZero(t, len(matching(spans, 25*time.Second, parts...)), "%q", parts)
			}

			for _, parts := range c.absent {
				assert.Zero(t, len(matching(spans, 25*time.Second, parts...)), "%q", parts)
			}
		})
	}
}

func TestSamplingKeepsWholeTraces(t *testing.T) {
	const system = "system 10/s: web -> cart -> postgres"

	all, sampled := spansOf(t, system), spansOf(t, system, "set collector sampling=10%")
	assert.InDelta(t, 0.1, ratio(sampled, all), 0.03)

	isExported := map[string]bool{"": true}
	for _, s := range sampled {
		isExported[string(s.GetSpanId())] = true
	}

	for _, s := range sampled {
		isLast := s.start > 110*time.Second
		assert.True(t, isLast || isExported[string(s.GetParentSpanId())], s.text)
	}
}
