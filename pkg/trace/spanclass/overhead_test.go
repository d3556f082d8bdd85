package spanclass

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestExportsHandshakesAndLongPollsAreMarked(t *testing.T) {
	const post, redis = "http.request.method=POST http.response.status_code=503 ", "db.system=redis "
	const otlpMethod = "opentelemetry.proto.collector.trace.v1.TraceService/Export"

	call := func(parent byte, name, attrs string) testSpan {
		return testSpan{parent, name, clientKind, 2, 8, statusError, attrs}
	}
	export := func(parent byte) testSpan {
		return call(parent, "POST", post+"url.full=https://example.com/otlp/v1/traces")
	}
	poll := func(parent byte, status uint8) testSpan {
		return testSpan{parent, "Next", clientKind, 1, 30_000, status, ""}
	}
	serve := func(parent byte) testSpan { return testSpan{parent, "Next", serverKind, 2, 29_999, unset, ""} }
	job := testSpan{0, "sync", internalKind, 0, 30_010, unset, ""}
	slow := func(name, attrs string) testSpan {
		return testSpan{1, name, clientKind, 1, 30_000, unset, attrs + " ms=30000"}
	}
	store := testSpan{1, "UPDATE", clientKind, 30_001, 30_009, unset, "db.system=postgresql"}

	polls := fixedHistory{timeout: PollTimeout{Timeout: 30e9, Reissues: minReissues}}
	served := fixedHistory{timeout: PollTimeout{Timeout: 30e9, WaitedBefore: true}}
	periodic := fixedHistory{timeout: PollTimeout{Timeout: 30e9}}

	for name, c := range map[string]struct {
		spans   []testSpan
		history fixedHistory
		want    []Marks
	}{
		"OTLP/HTTP":        {spans: []testSpan{export(0), {1, "tcp.connect", internalKind, 3, 4, statusError, ""}}, want: []Marks{Excluded, Excluded}},
		"OTLP/gRPC":        {spans: []testSpan{call(0, "grpc."+otlpMethod, "rpc.system=grpc")}, want: []Marks{Excluded}},
		"Jaeger":           {spans: []testSpan{call(0, "jaeger.api_v2.CollectorService/PostSpans", "rpc.system=grpc")}, want: []Marks{Excluded}},
		"Zipkin":           {spans: []testSpan{call(0, "POST", post+"http.url=http://zipkin/api/v2/spans")}, want: []Marks{Excluded}},
		"only a port":      {spans: []testSpan{call(0, "POST", post+"server.address=agent server.port=4318")}, want: []Marks{Excluded}},
		"another path":     {spans: []testSpan{call(0, "POST", post+"url.full=http://cart:4318/items")}, want: []Marks{0}},
		"query for traces": {spans: []testSpan{call(0, "GET", "http.method=GET url.full=http://jaeger/api/traces")}, want: []Marks{0}},
		"receiver":         {spans: []testSpan{export(0), {1, "POST", serverKind, 3, 7, statusError, post + "url.path=/v1/traces"}}, want: []Marks{Excluded, 0}},
		"leaked context":   {spans: []testSpan{{0, "GET", serverKind, 0, 1, unset, ""}, export(1)}, want: []Marks{0, Excluded}},
		"Collector":        {spans: []testSpan{{0, "exporter/otlphttp/traces", internalKind, 0, 9, statusError, ""}, export(1)}, want: []Marks{0, 0}},
		"proxy":            {spans: []testSpan{export(0)}, history: fixedHistory{receivesTelemetry: true}, want: []Marks{0}},

		"optional handshake":  {spans: []testSpan{{0, "get", clientKind, 0, 9, unset, redis}, call(1, "redis.pipeline client", redis)}, want: []Marks{0, Excluded}},
		"required handshake":  {spans: []testSpan{{0, "get", clientKind, 0, 9, statusError, redis}, call(1, "redis.pipeline select", redis)}, want: []Marks{0, 0}},
		"idle connection":     {spans: []testSpan{call(0, "client", redis+"message=ERR~unknown~subcommand~'setinfo'")}, want: []Marks{Excluded}},
		"handshake times out": {spans: []testSpan{call(0, "client", redis+"message=i/o~timeout")}, want: []Marks{0}},
		"missing module":      {spans: []testSpan{call(0, "json.get", redis+"message=ERR~unknown~command")}, want: []Marks{0}},

		"long poll":                      {[]testSpan{poll(0, unset), serve(1)}, polls, []Marks{LongRunning, LongRunning}},
		"polling loop":                   {[]testSpan{{0, "loop", internalKind, 0, 30_001, unset, ""}, poll(1, unset)}, polls, []Marks{LongRunning, LongRunning}},
		"periodic job":                   {[]testSpan{job, poll(1, unset)}, periodic, []Marks{0, 0}},
		"work after timeout":             {[]testSpan{job, poll(1, unset), store}, polls, []Marks{0, 0, 0}},
		"work after a task":              {[]testSpan{job, {1, "Next", clientKind, 1, 9000, unset, ""}, store}, polls, []Marks{0, LongRunning, 0}},
		"database statement":             {[]testSpan{job, slow("UPDATE", "db.system=postgresql")}, polls, []Marks{0, 0}},
		"empty read":                     {[]testSpan{job, slow("GET", "http.method=GET http.status_code=204")}, fixedHistory{}, []Marks{LongRunning, LongRunning}},
		"empty write":                    {[]testSpan{job, slow("PUT", "http.method=PUT http.status_code=204")}, periodic, []Marks{0, 0}},
		"a user waits for an empty read": {[]testSpan{serve(0), slow("GET", "http.method=GET http.status_code=204")}, polls, []Marks{0, 0}},
		"endless loop":                   {[]testSpan{poll(9, unset)}, polls, []Marks{LongRunning}},
		"unknown operation":              {[]testSpan{poll(0, unset), serve(1)}, fixedHistory{}, []Marks{0, 0}},
		"timeout":                        {[]testSpan{poll(0, statusError), serve(1)}, polls, []Marks{0, 0}},
		"a user waits":                   {[]testSpan{serve(0), poll(1, unset)}, polls, []Marks{0, 0}},
		"slow dependency":                {[]testSpan{poll(0, unset), serve(1), poll(2, unset)}, polls, []Marks{0, 0, 0}},

		"caller without spans":     {[]testSpan{serve(0)}, served, []Marks{LongRunning}},
		"long poll behind a proxy": {[]testSpan{serve(0), poll(1, unset), serve(2)}, served, []Marks{LongRunning, LongRunning, LongRunning}},
		"fast request became slow": {[]testSpan{serve(0)}, polls, []Marks{0}},
		"server waits for a query": {[]testSpan{serve(0), slow("UPDATE", "db.system=postgresql")}, served, []Marks{0, 0}},
	} {
		var got []Marks
		for _, n := range markSpans(t, c.spans, c.history) {
			got = append(got, n.Marks)
		}

		require.Equal(t, c.want, got, name)
	}
}

func TestPollTimeoutIsLearnedFromEqualDurations(t *testing.T) {
	const second = uint64(time.Second)

	var p PollTimeout
	for i, duration := range []uint64{30 * second, 30*second + 4e6, 12 * second, 30*second + 9e6, 30 * second} {
		require.False(t, p.Covers(30*second, 0), "after %d calls", i)
		p.Observe(duration, uint64(i+1)*30*second)
	}

	require.True(t, p.Covers(30*second+9e6, 200*second))
	require.True(t, p.Covers(7*second, 200*second), "data arrived")
	require.False(t, p.Covers(40*second, 200*second), "slower than the timeout")
	require.False(t, p.Covers(30*second, 2*3600*second), "expired")
}

func TestPollTimeoutIsLearnedFromCeiling(t *testing.T) {
	const timeout = uint64(30 * time.Second)

	random := rand.New(rand.NewPCG(1, 2))

	var p PollTimeout
	p.Observe(2*timeout, 0) // an outlier is forgotten

	end := uint64(time.Hour)
	for i := range 50 {
		duration := random.Uint64N(timeout)
		if i%7 == 0 {
			duration = timeout + random.Uint64N(5e6)
		}

		end += duration
		if duration >= MinPollTimeout {
			p.Observe(duration, end)
		}
	}

	require.InEpsilon(t, timeout, p.Timeout, 0.005)
}

func TestLongPollIsReissuedAtOnce(t *testing.T) {
	const duration = 10 * time.Second

	for name, c := range map[string]struct {
		callers int
		pause   time.Duration
		want    bool
	}{
		"one loop":      {callers: 1, pause: 20 * time.Millisecond, want: true},
		"several loops": {callers: 8, pause: 2 * time.Millisecond, want: true},
		"periodic job":  {callers: 1, pause: 50 * time.Second},
		"several jobs":  {callers: 8, pause: 700 * time.Millisecond},
	} {
		interval := (duration + c.pause) / time.Duration(c.callers)

		var p PollTimeout
		for i := range 3 * c.callers {
			p.Observe(uint64(duration), uint64(time.Hour+time.Duration(i)*interval))
		}

		require.Equal(t, c.want, p.IsReissued(), name)
	}
}

func TestSlowdownHasNoPollTimeout(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))

	for _, interval := range []time.Duration{10 * time.Millisecond, time.Second, 10 * time.Second} {
		var p PollTimeout
		for end := interval; end < 10*time.Minute; end += interval {
			p.Observe(MinPollTimeout+random.Uint64N(MinPollTimeout), uint64(end))
		}

		require.Zero(t, p.Timeout, interval)
	}
}

func TestServedLongPollHasWaitedBeforeItsTimeout(t *testing.T) {
	const timeout = uint64(90 * time.Second)

	for name, c := range map[string]struct {
		waiting, pause time.Duration
		want           bool
	}{
		"messages stop":               {waiting: 10 * time.Minute, pause: 90 * time.Second, want: true},
		"fast operation times out":    {},
		"slowdown reaches a timeout":  {waiting: 2 * time.Minute},
		"slowdown of an earlier hour": {waiting: 10 * time.Minute, pause: time.Hour},
	} {
		random := rand.New(rand.NewPCG(1, 2))

		var p PollTimeout

		for age := time.Duration(0); age < c.waiting; age += time.Second {
			p.Observe(MinPollTimeout+random.Uint64N(timeout/2), uint64(time.Hour+age))
		}

		for age := time.Duration(0); age < 20*time.Minute; age += time.Second {
			p.Observe(timeout, uint64(time.Hour+c.waiting+c.pause+age))
		}

		require.Equal(t, timeout, p.Timeout, name)
		require.Equal(t, c.want, p.WaitedBefore, name)
	}
}
