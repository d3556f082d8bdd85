package ingestion

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/internal/loopback"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// mount puts a text where a mounted ConfigMap has it: behind a link that is swapped.
func mount(t *testing.T, path, text string) {
	dir := filepath.Dir(path)
	data, err := os.MkdirTemp(dir, "..data-")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(data, filepath.Base(path)), []byte(text), 0o600))
	next := filepath.Join(dir, "..next")
	require.NoError(t, os.Symlink(data, next))
	require.NoError(t, os.Rename(next, filepath.Join(dir, "..data")))
	if err := os.Symlink(filepath.Join("..data", filepath.Base(path)), path); err != nil {
		require.ErrorIs(t, err, os.ErrExist)
	}
}

// mounted is a config with routes that can be swapped.
func mounted(t *testing.T, text string) Config {
	cfg := small()
	cfg.Routes = filepath.Join(t.TempDir(), "routes.yaml")
	mount(t, cfg.Routes, text)
	return cfg
}

// setting gives the state of a setting once it is as wanted.
func (r *running) setting(t *testing.T, name string, as func(*ingestionv1.LiveSetting) bool) (found *ingestionv1.LiveSetting) {
	require.Eventually(t, func() bool {
		list, err := (&server{s: r.Service}).ListLiveSettings(t.Context(), nil)
		require.NoError(t, err)
		for _, s := range list.GetSettings() {
			if s.GetName() == name && as(s) {
				found = s
			}
		}
		return found != nil
	}, 20*time.Second, time.Millisecond)
	return found
}

// version is that of a file.
func version(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])[:12]
}

// inForce waits for a text.
func (r *running) inForce(t *testing.T, name, text string) *ingestionv1.LiveSetting {
	return r.setting(t, name, func(s *ingestionv1.LiveSetting) bool {
		return s.GetVersion() == version(text) && s.GetFault() == ""
	})
}

func serveMirror(t *testing.T) (*backend, string) {
	b := &backend{got: make(chan *tracev1.Span, 1<<14)}
	ports, err := loopback.Ports(1)
	require.NoError(t, err)
	at := "127.0.0.1:" + ports[0]
	t.Cleanup(b.serve(t, at))
	return b, at
}

// TestEachSpanGoesOneWayWhileTheRoutesChange has routes that lead all spans here or there, in turns.
func TestEachSpanGoesOneWayWhileTheRoutesChange(t *testing.T) {
	mirror, at := serveMirror(t)
	text := func(to string) string {
		return fmt.Sprintf("destinations: [{name: mirror, endpoints: [{url: 'grpc://%s'}]}]\npipelines: [{name: p, signal: traces, stages: [{route: {to: [%s]}}]}]", at, to)
	}
	own := newSink()
	close(own.open)
	cfg := mounted(t, text("mirror"))
	r := start(t, cfg, t.TempDir(), own)
	sent := 0
	for _, to := range []string{"service", "mirror", "service", "mirror", "service"} {
		mount(t, cfg.Routes, text(to))
		r.setting(t, "ingestion.routes", func(s *ingestionv1.LiveSetting) bool {
			_, err := r.call(t, request(t, called(strconv.Itoa(sent), 1)))
			require.NoError(t, err)
			sent++
			return s.GetVersion() == version(text(to))
		})
	}
	require.Eventually(t, func() bool {
		for _, d := range r.destinations(t) {
			if d.GetBehindItems() > 0 {
				return false
			}
		}
		return true
	}, 20*time.Second, time.Millisecond)
	there := map[string]bool{}
	for range len(mirror.got) {
		name := (<-mirror.got).GetName()
		require.False(t, there[name], name)
		there[name] = true
	}
	require.NotEmpty(t, there)
	require.NotEmpty(t, own.got)
	require.Equal(t, sent, len(there)+len(own.got), "none is lost between two versions, and none goes both ways")
	all := r.destinations(t)
	require.EqualValues(t, sent, all[0].GetDelivered()+all[3].GetDelivered())
	require.EqualValues(t, sent, all[0].GetElsewhere()+all[3].GetElsewhere())
}

func TestADestinationThatMovesGetsWhatItMissedAndOneThatGoesLetsTheLogGo(t *testing.T) {
	const format = "destinations: [%s]\npipelines: [{name: p, signal: traces, stages: [{route: {to: [%s]}}]}]"
	mirror, at := serveMirror(t)
	other, otherAt := serveMirror(t)
	own := newSink()
	close(own.open)
	to := func(name, at string) string {
		return fmt.Sprintf("{name: %s, endpoints: [{url: 'grpc://%s'}]}", name, at)
	}
	cfg := mounted(t, fmt.Sprintf(format, to("mirror", "127.0.0.1:1"), "service, mirror"))
	r := start(t, cfg, t.TempDir(), own)
	send := func(name string) {
		_, err := r.call(t, request(t, called(name, 1)))
		require.NoError(t, err)
		require.Equal(t, 1, (<-own.got).Items)
	}
	send("while nobody is there")
	text := fmt.Sprintf(format, to("mirror", at), "service, mirror")
	mount(t, cfg.Routes, text)
	require.Equal(t, "while nobody is there", (<-mirror.got).GetName())
	r.inForce(t, "ingestion.routes", text)

	text = fmt.Sprintf(format, to("mirror", at)+", "+to("other", otherAt), "service, mirror, other")
	mount(t, cfg.Routes, text)
	r.inForce(t, "ingestion.routes", text)
	send("to both")
	require.Equal(t, "to both", (<-mirror.got).GetName())
	require.Equal(t, "to both", (<-other.got).GetName(), "nothing of before it was there")
	require.Eventually(t, func() bool { return r.destinations(t)[3].GetDelivered() == 2 }, 10*time.Second, time.Millisecond, "also what was delivered before the other came")

	text = fmt.Sprintf(format, to("other", otherAt), "service, other")
	mount(t, cfg.Routes, text)
	r.inForce(t, "ingestion.routes", text)
	send("to one")
	require.Equal(t, "to one", (<-other.got).GetName())
	require.Len(t, r.destinations(t), 4)
	require.Len(t, r.streams[0].log.Marks(), 2)
	flow := r.flowOf(t)
	require.Contains(t, flow, "batch/other sink/other")
	require.NotContains(t, flow, "batch/mirror sink/mirror")

	mount(t, cfg.Routes, "")
	r.inForce(t, "ingestion.routes", "")
	send("to nobody else")
	require.Len(t, r.destinations(t), 3)
	require.Empty(t, mirror.got)
}

func TestWhoHasAWrongFileKeepsTheLastGoodOneAndSaysSo(t *testing.T) {
	const good = "pipelines: [{name: p, signal: traces, stages: [{filter: {drop: 'item.name == \"bad\"'}}]}]"
	own := newSink()
	close(own.open)
	cfg := mounted(t, good)
	cfg.Limits = filepath.Join(t.TempDir(), "limits.yaml")
	mount(t, cfg.Limits, "tenants: {acme: {items_per_second: 7}}")
	reader := sdkmetric.NewManualReader()
	r := startWith(t, cfg, t.TempDir(), own, sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test"))
	first := r.inForce(t, "ingestion.routes", good)
	require.Equal(t, cfg.Routes, first.GetSource())

	mount(t, cfg.Routes, strings.ReplaceAll(good, "item.name", "item.nam")+"\ndestinations: [{name: a, max_behind_bytes: -1, endpoints: [{url: 'grpc://a:1'}]}]")
	mount(t, cfg.Limits, "tenants: {acme: {items_per_second: -7}}")
	faulty := func(s *ingestionv1.LiveSetting) bool { return s.GetFault() != "" }
	now := r.setting(t, "ingestion.routes", faulty)
	require.Contains(t, now.GetFault(), "pipelines[0].stages[0].filter.drop")
	require.Contains(t, now.GetFault(), "destinations[0].max_behind_bytes: -1, want 0 or more")
	require.Equal(t, first.GetVersion(), now.GetVersion())
	require.Equal(t, first.GetInForceTime().AsTime(), now.GetInForceTime().AsTime())
	require.Contains(t, r.setting(t, "ingestion.limits", faulty).GetFault(), "tenants.acme.items_per_second: -7, want 0 or more")
	require.EqualValues(t, 1, shownBy(t, reader, "setting.faulty", "setting", "ingestion.limits"))
	_, err := r.call(t, request(t, called("bad", 1), called("good", 2)))
	require.NoError(t, err)
	require.Equal(t, 1, (<-own.got).Items, "the pipelines are those before")

	require.NoError(t, os.Remove(cfg.Routes))
	require.Contains(t, r.setting(t, "ingestion.routes", func(s *ingestionv1.LiveSetting) bool {
		return strings.Contains(s.GetFault(), "no such file")
	}).GetVersion(), first.GetVersion())
	mount(t, cfg.Routes, good)
	require.Equal(t, first.GetInForceTime().AsTime(), r.inForce(t, "ingestion.routes", good).GetInForceTime().AsTime(), "it was in force all the time")

	const limits = "tenants: {acme: {items_per_second: 9}}"
	mount(t, cfg.Limits, limits)
	r.inForce(t, "ingestion.limits", limits)
	tenants, err := (&server{s: r.Service}).ListTenants(t.Context(), nil)
	require.NoError(t, err)
	for _, one := range tenants.GetTenants() {
		require.Equal(t, one.GetName() == "acme", one.GetItemsPerSecond() == 9)
	}
	require.Zero(t, shownBy(t, reader, "setting.faulty", "setting", "ingestion.limits"))
	require.EqualValues(t, 1, shownBy(t, reader, "setting.changes", "setting", "ingestion.limits"))
	require.Zero(t, shownBy(t, reader, "setting.changes", "setting", "ingestion.routes"))
}

// looks is a source with another text at each look.
type looks struct{ texts []string }

func (*looks) String() string { return "looks" }

func (l *looks) read() (text []byte, version string, err error) {
	text = []byte(l.texts[0])
	l.texts = l.texts[1:]
	return text, "", nil
}

func (*looks) keep(string) {}

func TestATextThatIsBeingWrittenIsNotUsed(t *testing.T) {
	var used []string
	s := &setting{from: &looks{[]string{"mask: all", "", "mas", "mask: some", "mask: some", "mask: some"}}, use: func(text []byte) error {
		used = append(used, string(text))
		return nil
	}}
	for range 6 {
		require.NoError(t, s.try())
	}
	require.Equal(t, []string{"mask: all", "mask: some"}, used)
}

func TestATextIsTriedAgainSinceWhatItNeedsMayHaveCome(t *testing.T) {
	const all = 2*looksToRetry + 1
	tries := 0
	s := &setting{from: &looks{slices.Repeat([]string{"ca_file: /late"}, all+1)}, use: func([]byte) error {
		if tries++; tries < 3 {
			return errors.New("no such file")
		}
		return nil
	}}
	for range all - 1 {
		require.ErrorContains(t, s.try(), "no such file")
	}
	require.NoError(t, s.try())
	require.NoError(t, s.try())
	require.Equal(t, 3, tries)
}

// TestWhatTheLogHoldsGoesByTheRoutesBeforeWhenThoseChangeWhileIngestionIsDown has a span on the way to a backend that is down, which our own
// service is past.
func TestWhatTheLogHoldsGoesByTheRoutesBeforeWhenThoseChangeWhileIngestionIsDown(t *testing.T) {
	ports, err := loopback.Ports(1)
	require.NoError(t, err)
	at := "127.0.0.1:" + ports[0]
	text := func(to string) string {
		return fmt.Sprintf("destinations: [{name: mirror, endpoints: [{url: 'grpc://%s'}]}]\npipelines: [{name: p, signal: traces, stages: [{route: {to: [%s]}}]}]", at, to)
	}
	own, dir := newSink(), t.TempDir()
	close(own.open)
	cfg := mounted(t, text("mirror"))
	r := start(t, cfg, dir, own)
	_, err = r.call(t, request(t, called("before", 1)))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return ledger(t, r.Service).GetDone() == 1 }, 10*time.Second, time.Millisecond)
	r.stop()

	mount(t, cfg.Routes, text("service"))
	mirror := &backend{got: make(chan *tracev1.Span, 10)}
	t.Cleanup(mirror.serve(t, at))
	r = start(t, cfg, dir, own)
	_, err = r.call(t, request(t, called("after", 2)))
	require.NoError(t, err)
	require.Equal(t, "before", (<-mirror.got).GetName())
	require.Equal(t, 1, (<-own.got).Items)
	require.Empty(t, mirror.got)
}
