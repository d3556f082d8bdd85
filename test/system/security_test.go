package system

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// doRequest returns the status and body of a request whose headers are pairs of name and value.
func doRequest(t *testing.T, method, url, body string, header ...string) (int, string) {
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/json")

	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}

	r.Host, r.Close = cmp.Or(r.Header.Get("Host"), r.Host), true
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(text)
}

func TestListenersRejectForeignHostsAndOrigins(t *testing.T) {
	t.Parallel()

	args := []string{"--allowed-hosts=proxy.example", "--notify-external-url=https://links.example/", "--demo", "--demo-fault=none"}
	flags := []string{"--ingestion-http", "--sampling-opamp", "--sampling-remote-http", "--admin", "--demo-control"}
	base := make(map[string]string)
	for i, port := range freePorts(t, len(flags)) {
		args, base[flags[i]] = append(args, flags[i], "127.0.0.1:"+port), "http://127.0.0.1:"+port
	}

	s := startAll(t, t.TempDir(), args...)
	for _, url := range []string{
		s.rest + "/", s.rest + "/api/v1/remediations", s.rest + "/tempo/api/echo", s.rest + "/triflow.gateway.v1.CallerService/GetCaller",
		base["--ingestion-http"] + "/v1/traces", base["--sampling-opamp"] + "/v1/opamp", base["--sampling-remote-http"] + "/?service=a",
		base["--admin"] + "/metrics", base["--demo-control"] + "/faults",
	} {
		code, text := doRequest(t, http.MethodGet, url, "", "Host", "other.example")
		require.Equal(t, http.StatusForbidden, code, url)
		require.Contains(t, text, "--allowed-hosts", url)

		for _, host := range []string{"localhost:1", "proxy.example", "links.example"} {
			code, _ = doRequest(t, http.MethodGet, url, "", "Host", host)
			require.NotEqual(t, http.StatusForbidden, code, "%s as %s", url, host)
		}

		code, _ = doRequest(t, http.MethodPost, url, "{}", "Origin", "https://other.example", "Sec-Fetch-Site", "cross-site")
		require.Equal(t, http.StatusForbidden, code, url)
	}

	code, _ := doRequest(t, http.MethodGet, base["--sampling-opamp"]+"/v1/opamp", "", "Origin", "https://other.example",
		"Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")
	require.Equal(t, http.StatusForbidden, code, "WebSocket handshake")
}

func TestAdminPortNamesTenantsOnlyWithClusterAccess(t *testing.T) {
	t.Parallel()
	file, admin := tempPath(t, "access.yaml"), "127.0.0.1:"+freePorts(t, 1)[0]
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "tokens: [{name: ann, role: operate, sha256: %x}, {name: bo, role: send, tenant: acme, sha256: %x}]",
		sha256.Sum256([]byte("ann")), sha256.Sum256([]byte("bo"))), 0o600))
	s := startAll(t, t.TempDir(), "--auth-file", file, "--admin", admin)
	const logs = `{"resourceLogs":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"payroll"}}]},"scopeLogs":[{"logRecords":[{}]}]}]}`
	code, text := doRequest(t, http.MethodPost, s.otlpHTTP+"/v1/logs", logs, "Authorization", "Bearer bo")
	require.Equal(t, http.StatusOK, code, text)

	scrape := func(header ...string) string {
		_, text := doRequest(t, http.MethodGet, "http://"+admin+"/metrics", "", header...)
		return text
	}
	s.gateway.await(time.Minute, "the gauges of the service", func() bool { return strings.Contains(scrape("Authorization", "Bearer ann"), "payroll") })

	for _, text := range []string{scrape(), scrape("Authorization", "Bearer bo")} {
		require.Contains(t, text, "triflow_ingestion_accepted")
		require.NotRegexp(t, "payroll|acme", text)
	}
}

func TestDocumentsRecordCredentialAndHideSecrets(t *testing.T) {
	t.Parallel()
	file := tempPath(t, "access.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "tokens: [{name: ann, role: operate, sha256: %x}, {name: bo, role: read, sha256: %x}]",
		sha256.Sum256([]byte("ann")), sha256.Sum256([]byte("bo"))), 0o600))
	s := startAll(t, t.TempDir(), "--auth-file", file, "--notify-slack", "https://slack.example/hunter2")
	as := func(token, method, path, body string) string {
		_, text := doRequest(t, method, s.rest+"/api/v1"+path, body, "Authorization", "Bearer "+token)
		return text
	}
	const document = "/documents/agent.a"
	etag := func(response string) string {
		match := regexp.MustCompile(`"etag":\s*"([^"]*)"`).FindStringSubmatch(response)
		require.NotNil(t, match, response)
		return match[1]
	}
	require.Eventually(t, func() bool { return strings.Contains(as("bo", http.MethodGet, "/documents/policies", ""), "always") }, time.Minute, 50*time.Millisecond)

	first := as("ann", http.MethodPut, document, `{"content":"api-key: hunter2","author":"eve"}`)
	last := as("ann", http.MethodPost, document+"/rollback", fmt.Sprintf(`{"version":1,"etag":%q,"author":"eve"}`, etag(first)))
	require.Contains(t, as("ann", http.MethodGet, document, ""), "hunter2")

	for path, want := range map[string]string{document: "redacted", document + "/diff?to_version=1": "operate role", document + "/diff": "operate role", "/config": "***"} {
		text := as("bo", http.MethodGet, path, "")
		require.Contains(t, text, want)
		require.NotContains(t, text, "hunter2")
	}

	redacted := regexp.MustCompile(`"content":\s*"[^"]*"`).FindString(as("bo", http.MethodGet, document, ""))
	require.Contains(t, as("ann", http.MethodPut, "/documents/agent.b", "{"+redacted+"}"), "redacted copy")

	as("ann", http.MethodDelete, document+"?author=eve&etag="+etag(last), "")
	as("ann", http.MethodPut, document, `{"content":"a: b"}`)
	require.Len(t, regexp.MustCompile(`"author":\s*"ann"`).FindAllString(as("bo", http.MethodGet, document+"/versions", ""), -1), 4)
}
