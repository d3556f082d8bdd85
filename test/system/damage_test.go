package system

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/tenant"
)

// One file of every kind is changed or truncated. Each start must exit with a remedy, report the
// damage, or return everything that the intact directory holds.
func TestIntegrationDamagedFileIsReportedOrHarmless(t *testing.T) {
	d := populateData(t)
	t.Run("intact", func(t *testing.T) {
		require.Equal(t, "unaffected", d.check(t, "", nil))
	})
	var running errgroup.Group
	running.SetLimit(4) // most of the time is spent waiting

	kinds := d.kinds()
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		for name, damage := range map[string]func(storedFile) storedFile{"changed": changeByte, "truncated": truncateFile} {
			running.Go(func() error {
				t.Run(kind+" "+name, func(t *testing.T) { t.Log(d.check(t, kinds[kind], damage)) })
				return nil
			})
		}
	}
	require.NoError(t, running.Wait())
}

// storedFile is a file without its trailing zeros, most of which are preallocated.
type storedFile struct {
	data      []byte
	sizeBytes int64
}

func changeByte(f storedFile) storedFile {
	f.data = slices.Clone(f.data)
	f.data[len(f.data)/2] ^= 0xff
	return f
}

func truncateFile(f storedFile) storedFile {
	return storedFile{f.data[:len(f.data)/2], int64(len(f.data) / 2)}
}

// populatedData is the data directory of a stopped process.
type populatedData struct {
	flags []string
	dirs  []string
	files map[string]storedFile
	// facts holds, by URL path, text that the response contains if no data is lost.
	facts map[string][]string
}

func populateData(t *testing.T) *populatedData {
	receiver, _ := startNotificationSink(t)
	d := &populatedData{files: map[string]storedFile{}, facts: map[string][]string{}, flags: slices.Concat(receiver, webhookPlaybookFlags(t), []string{
		"--assembly-trace-idle-timeout=1s", "--ingestion-max-bytes=1MiB", "--ingestion-wal-bytes=32MiB",
	})}
	dir, start := t.TempDir(), time.Now().Add(-seededLength)
	s := startAll(t, dir, d.flags...)
	c := &tenantClient{system: s, client: http.DefaultClient, header: http.Header{}, vars: map[string]string{"MARKER": "walrus"}}
	c.seedConfiguration()
	c.seedTelemetry(start)
	var points []byte // enough for a full chunk
	for i := range 300 {
		points = append(points, metricPayload(resourceWith(), gaugeMetric("dense", uint64(start.Add(time.Duration(i)*time.Second/2).UnixNano()), float64(i))).body...)
	}
	c.send(s.otlpHTTP+"/v1/metrics", points)
	c.header.Set(tenant.Header, "acme")
	c.send(s.otlpHTTP+"/v1/metrics", points)
	s.awaitPlan("fix", "PLANNED")
	s.setStopped(true)
	s.gateway.stop()

	// Triflow writes its first block only after hours.
	tsdbs, err := filepath.Glob(filepath.Join(dir, "anomaly/series/tsdb/*"))
	require.NoError(t, err)

	old := storage.NewListSeries(labels.FromStrings("__name__", "old"), chunks.GenerateSamples(int(start.Add(-24*time.Hour).UnixMilli()), 100))
	for _, path := range tsdbs {
		_, err = tsdb.CreateBlock([]storage.Series{old}, path, 0, slog.New(slog.DiscardHandler))
		require.NoError(t, err)
	}

	// The restart turns the WALs into tables. The new WALs need writes too.
	s = startAll(t, dir, d.flags...)
	s.setStopped(false)
	s.setStopped(true)
	s.setStopped(false)
	incident := s.incidents()[0].ID
	require.Equal(t, http.StatusOK, doJSON(t, http.MethodPost, s.rest+"/api/v1/incidents/"+incident+":acknowledge", "{}", nil))
	require.Equal(t, http.StatusOK, doJSON(t, http.MethodPost, s.rest+"/api/v1/changes", `{"service":"api","kind":"CHANGE_KIND_FLAG"}`, nil))
	s.requireIngestion()

	end := start.Add(seededLength).Unix()
	for path, fact := range map[string]string{
		"/api/v1/traces?page_size=200": `"traceId":"\w+"`,
		"/api/v1/logs":                 `"time":"[^"]+"`,
		fmt.Sprintf(`/prometheus/api/v1/query?query={__name__=~"dense|old|walrus"}[2d]&time=%d`, end): `\[[\d.]+,"\d+"\]`,
		fmt.Sprintf("/prometheus/api/v1/query?query=traces_span_metrics_calls_total&time=%d", end-60): `"\d+"\]`,
		"/api/v1/anomalies":    `"id":`, // detection may still revise them
		"/api/v1/changes":      `"time":"[^"]+"`,
		"/api/v1/mutes":        `"id":"[^"]+"`,
		"/api/v1/rules":        `"team":"\w+"`,
		"/api/v1/incidents":    `"anonymous"`,
		"/api/v1/remediations": `"planHash":"\w+"`,
		"/api/v1/audit":        `"hash":"\w+"`,
		"/api/v1/documents":    `"etag":"[^"]+"`,
	} {
		_, body := s.getText(path)
		d.facts[path] = regexp.MustCompile(fact).FindAllString(body, -1)
		assert.NotEmpty(t, d.facts[path], "%s: %.2000s", path, body)
	}
	s.gateway.stop()
	require.False(t, t.Failed())

	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			d.dirs = append(d.dirs, name)
			return err
		}

		data, err := os.ReadFile(filepath.Join(dir, name))
		d.files[name] = storedFile{bytes.Clone(bytes.TrimRight(data, "\x00")), int64(len(data))}
		return err
	}))
	return d
}

// kinds returns the newest file of each kind. Files are of one kind if their paths differ only in
// numbers and IDs. Files that Pebble writes identically for all stores count once.
func (d *populatedData) kinds() map[string]string {
	ids := regexp.MustCompile(`tenant-\w+|\d{8}T.*|\b[0-9][0-9A-Za-z]*\b|\b[0-9a-f]{16,}\b|^.*/(OPTIONS|\.synced)`)
	kinds := map[string]string{}
	for name, f := range d.files {
		if kind := ids.ReplaceAllString(name, "*$1"); len(f.data) > 0 && (kinds[kind] == "" || newer(name, kinds[kind])) {
			kinds[kind] = name
		}
	}
	return kinds
}

// newer orders files by number. Among tenants, it prefers the default one, which is queried.
func newer(a, b string) bool {
	if filepath.Dir(a) != filepath.Dir(b) {
		const defaultTenant = "/37a8eec1" // prefix of the SHA-256 of its name
		if strings.Contains(a, defaultTenant) {
			return true
		}
		if strings.Contains(b, defaultTenant) {
			return false
		}
	}
	return a > b
}

// check starts Triflow on a copy of the data in which one file is damaged, and returns the outcome.
func (d *populatedData) check(t *testing.T, damaged string, damage func(storedFile) storedFile) string {
	dir := t.TempDir()
	for _, name := range d.dirs {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, name), 0o700))
	}

	for name, f := range d.files {
		if name == damaged {
			f = damage(f)
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), f.data, 0o600))
		require.NoError(t, os.Truncate(filepath.Join(dir, name), f.sizeBytes))
	}

	control := regexp.MustCompile(`^(sampling|remediation/\w+|diagnosis/records|diagnosis/mutes|diagnosis/rules|diagnosis/links)`).FindString(damaged)
	s := tryStartAll(t, dir, d.flags...)
	if s.rest == "" {
		output := s.gateway.output.String()
		require.NotEmpty(t, control, "damaged telemetry must not prevent the start:\n%s", output)
		require.Regexp(t, regexp.QuoteMeta(filepath.Join(dir, control))+`.* away, which discards .*"triflow tools restore"`, output)
		require.Equal(t, 1, s.gateway.cmd.ProcessState.ExitCode(), output)
		return "exited"
	}
	var lost []string
	for path, facts := range d.facts {
		code, body := s.getText(path)
		require.Equal(t, http.StatusOK, code, "%s: %s\n%s", path, body, s.gateway.output)
		if slices.ContainsFunc(facts, func(fact string) bool { return !strings.Contains(body, fact) }) {
			lost = append(lost, path)
		}
	}
	if strings.Contains(damaged, "/bundles/") { // unless an analysis has replaced it
		if code, body := s.getText("/api/v1/evidence?incident_id=" + filepath.Base(damaged)); code != http.StatusOK {
			require.Regexp(t, "stored bundle of incident .* is corrupt", body)
			require.Empty(t, lost)
			return "reported"
		}
	}

	quarantined, err := filepath.Glob(filepath.Join(dir, "*/quarantine/*"))
	require.NoError(t, err)

	_, stop := s.getText("/api/v1/remediation-stop")
	if len(quarantined) > 0 {
		_, metrics := s.getText("/metrics")
		require.Regexp(t, `(?m)^triflow_storage_damaged\S* 1$`, metrics)
		s.gateway.match(`level=ERROR .*` + regexp.QuoteMeta(quarantined[0]))
		if control != "" {
			require.Regexp(t, `"stopped":true.*is damaged`, stop)
			s.gateway.match(`level=ERROR msg="stopped remediation`)
			s.setStopped(false)
			return "stopped remediation"
		}
		require.NotContains(t, stop, `"stopped":true`)
		s.requireIngestion()
		return "quarantined"
	}
	s.gateway.kill() // completes the output
	output := s.gateway.output.String()
	if control == "" && regexp.MustCompile(`level=(WARN|ERROR).*(corrupt|torn|cannot be read|failed to restore)`).MatchString(output) {
		return "reported"
	}
	require.Empty(t, lost, "data was lost silently:\n%s", output)
	require.NotContains(t, stop, `"stopped":true`)
	return "unaffected"
}

// tryStartAll is like startAll, but returns a system without addresses if the process exits.
func tryStartAll(t *testing.T, data string, args ...string) *system {
	p := launch(t, binaryPath, append([]string{
		"all", "--data", data, "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0",
		"--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
	}, args...)...)
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill() // it may have exited
		<-p.exited
		require.NotContains(t, p.output.String(), "panic")
	})
	s, banner := &system{t: t, gateway: p}, regexp.MustCompile(`(?s)Home page +(\S+).* (\S+) over HTTP`)
	require.Eventually(t, func() bool {
		if found := banner.FindStringSubmatch(p.output.String()); found != nil {
			s.rest, s.otlpHTTP = found[1], found[2]
		}

		select {
		case <-p.exited:
			return true
		default:
			return s.rest != ""
		}
	}, time.Minute, 10*time.Millisecond, "Triflow neither started nor exited:\n%s", p.output)
	return s
}

func TestSecondProcessDoesNotQuarantineStoresInUse(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	startAll(t, dir)
	p := launch(t, binaryPath, "diagnosis", "--data", dir, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	<-p.exited
	require.Contains(t, p.output.String(), "only one process may use")
	require.NoDirExists(t, filepath.Join(dir, "diagnosis", "quarantine"))
}

func (s *system) setStopped(stopped bool) {
	body := fmt.Sprintf(`{"stopped":%t}`, stopped)
	require.Equal(s.t, http.StatusOK, doJSON(s.t, http.MethodPut, s.rest+"/api/v1/remediation-stop", body, nil))
}

// requireIngestion sends each signal for a new service and waits until queries return it.
func (s *system) requireIngestion() {
	trace := randomBytes(16)
	name := fmt.Sprintf("s%x", trace[:4])
	now, r := uint64(time.Now().UnixNano()), resourceWith("service.name", name)
	s.postOTLP(spanPayload(r, &tracepb.Span{
		TraceId: trace, SpanId: trace[:8], Name: name, Kind: tracepb.Span_SPAN_KIND_SERVER, StartTimeUnixNano: now - 1e6, EndTimeUnixNano: now,
	}))
	s.postOTLP(logPayload(r, &logspb.LogRecord{TimeUnixNano: now, Body: anyString(name)}))
	s.postOTLP(metricPayload(r, gaugeMetric(name, now, 1)))

	for path, want := range map[string]string{
		"/api/v1/traces": hex.EncodeToString(trace), "/api/v1/logs": name, "/prometheus/api/v1/query?query=" + name: name,
		"/prometheus/api/v1/query?query=traces_span_metrics_calls_total": name,
	} {
		s.gateway.await(time.Minute, "new data in "+path, func() bool {
			_, body := s.getText(path)
			return strings.Contains(body, want)
		})
	}
	s.gateway.await(time.Minute, "stored spans", func() bool { return s.ledger().Pending == 0 })
}
