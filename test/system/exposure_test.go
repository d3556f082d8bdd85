package system

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testca"
)

const oneLogRecord = `{"resourceLogs":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"payroll"}}]},
	"scopeLogs":[{"logRecords":[{"body":{"stringValue":"salaries are paid"}}]}]}]}`

// allOnFreePorts returns the arguments of "triflow all" without --data, followed by extra.
func allOnFreePorts(extra ...string) []string {
	args := []string{"all", "--ingestion-grpc=127.0.0.1:0", "--ingestion-http=127.0.0.1:0", "--gateway-listen=127.0.0.1:0", "--admin=127.0.0.1:0"}
	return append(args, extra...)
}

// awaitLogRecord waits until a search finds oneLogRecord.
func awaitLogRecord(t *testing.T, p *process, rest string, header ...string) {
	p.await(time.Minute, "the log record", func() bool {
		_, text := doRequest(t, http.MethodGet, rest+"/api/v1/logs", "", header...)
		return strings.Contains(text, "salaries are paid")
	})
}

func TestDataOutlastsARestartWithoutDataFlag(t *testing.T) {
	t.Parallel()

	home := t.TempDir()
	env := []string{"HOME=" + home, "XDG_STATE_HOME=", "STATE_DIRECTORY="}

	first := launchWithEnv(t, env, binaryPath, allOnFreePorts()...)
	t.Cleanup(first.stop)
	require.Equal(t, filepath.Join(home, ".local/state/triflow"), first.match(`Data +(.+)\n`)[0])

	code, text := doRequest(t, http.MethodPost, first.match(`(\S+) over HTTP`)[0]+"/v1/logs", oneLogRecord)
	require.Equal(t, http.StatusOK, code, text)
	first.stop()

	second := launchWithEnv(t, env, binaryPath, allOnFreePorts()...)
	t.Cleanup(second.stop)
	awaitLogRecord(t, second, second.match(`Home page +(\S+)`)[0])
}

func TestExposedGatewayRequiresTheGeneratedToken(t *testing.T) {
	t.Parallel()

	data, ports := t.TempDir(), freePorts(t, 2)
	opamp, remoteSampling := ports[0], ports[1]
	args := allOnFreePorts("--data", data, "--gateway-listen=0.0.0.0:0", "--ingestion-http=0.0.0.0:0",
		"--sampling-opamp=0.0.0.0:"+opamp, "--sampling-remote-http=0.0.0.0:"+remoteSampling)
	p := start(t, args...)
	rest, path := p.match(`Home page +(http://127\.0\.0\.1:\d+)`)[0], p.match(`Token +(\S+)`)[0]

	printed, err := exec.CommandContext(t.Context(), binaryPath, "tools", "token", "--data", data).Output()
	require.NoError(t, err)

	token := strings.TrimSpace(string(printed))
	bearer := "Bearer " + token
	require.NotContains(t, p.output.String(), token)

	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	for _, r := range []struct{ method, url string }{
		{method: http.MethodGet, url: rest + "/api/v1/logs"},
		{method: http.MethodGet, url: rest + "/api/v1/alerts"},
		{method: http.MethodGet, url: rest + "/metrics"},
		{method: http.MethodPost, url: rest + "/mcp"},
		{method: http.MethodPost, url: rest + "/api/v1/remediations/1:approve"},
		{method: http.MethodDelete, url: rest + "/api/v1/tenants/default/logs"},
		{method: http.MethodPost, url: "http://127.0.0.1:" + opamp + "/v1/opamp"},
	} {
		code, _ := doRequest(t, r.method, r.url, "{}")
		require.Equal(t, http.StatusUnauthorized, code, r.url)

		code, _ = doRequest(t, r.method, r.url, "{}", "Authorization", "Bearer wrong")
		require.Equal(t, http.StatusUnauthorized, code, r.url)
	}

	// Senders need the token for every tenant but the default one.
	for _, r := range []struct{ method, url, body string }{
		{method: http.MethodPost, url: p.match(`(\S+) over HTTP`)[0] + "/v1/logs", body: oneLogRecord},
		{method: http.MethodPost, url: rest + "/api/v1/alerts", body: `{"version":"4","alerts":[]}`},
		{method: http.MethodGet, url: "http://127.0.0.1:" + remoteSampling + "/sampling?service=payroll"},
	} {
		code, text := doRequest(t, r.method, r.url, strings.ReplaceAll(r.body, "salaries", "bills"))
		require.Equal(t, http.StatusOK, code, text)

		code, text = doRequest(t, r.method, r.url, r.body, "X-Scope-OrgID", "acme")
		require.Equal(t, http.StatusUnauthorized, code, r.url)
		require.Contains(t, text, "triflow tools token")

		code, _ = doRequest(t, r.method, r.url, r.body, "X-Scope-OrgID", "acme", "Authorization", "Bearer wrong")
		require.Equal(t, http.StatusUnauthorized, code, r.url)

		code, text = doRequest(t, r.method, r.url, r.body, "X-Scope-OrgID", "acme", "Authorization", bearer)
		require.Equal(t, http.StatusOK, code, text)
	}

	awaitLogRecord(t, p, rest, "Authorization", bearer, "X-Scope-OrgID", "acme")

	for _, path := range []string{"/api/v1/logs", "/api/v1/documents", "/api/v1/config"} {
		code, text := doRequest(t, http.MethodGet, rest+path, "", "Authorization", bearer)
		require.Equal(t, http.StatusOK, code, text)
		require.NotContains(t, text, "salaries")
		require.NotContains(t, text, token)
	}

	p.stop()
	p = start(t, args...)
	awaitLogRecord(t, p, p.match(`Home page +(\S+)`)[0], "Authorization", bearer, "X-Scope-OrgID", "acme")
}

func TestGatewayReplicasShareTheTokenAndEndedSessions(t *testing.T) {
	t.Parallel()

	ports := freePorts(t, 3)
	start(t, "serve", "sampling", "--listen=127.0.0.1:"+ports[0], "--admin=127.0.0.1:0")

	startGateway := func(port string) (p *process, url, token string) {
		p = start(t, "serve", "gateway", "--gateway-listen=0.0.0.0:"+port, "--admin=127.0.0.1:0", "--peer=sampling=127.0.0.1:"+ports[0])
		text, err := os.ReadFile(p.match(`generated token.* file\.path=(\S+)`)[0])
		require.NoError(t, err)
		p.match(`msg=serving`)

		return p, "http://127.0.0.1:" + port, strings.TrimSpace(string(text))
	}
	_, firstURL, token := startGateway(ports[1])
	second, secondURL, secondToken := startGateway(ports[2])
	require.Equal(t, token, secondToken)

	status := func(url, session string) int {
		code, _ := doRequest(t, http.MethodGet, url+"/api/v1/config", "", "Cookie", session)
		return code
	}
	ended, kept := signIn(t, firstURL, token), signIn(t, firstURL, token)
	require.Equal(t, http.StatusOK, status(secondURL, ended))

	code, _ := doRequest(t, http.MethodDelete, firstURL+"/auth/session", "", "Cookie", ended)
	require.Equal(t, http.StatusNoContent, code)
	require.Equal(t, http.StatusUnauthorized, status(firstURL, ended))
	second.await(time.Minute, "the end of the session", func() bool { return status(secondURL, ended) == http.StatusUnauthorized })

	second.stop()
	startGateway(ports[2])
	require.Equal(t, http.StatusUnauthorized, status(secondURL, ended))
	require.Equal(t, http.StatusOK, status(secondURL, kept))
}

// signIn returns the Cookie header of a new session.
func signIn(t *testing.T, rest, token string) string {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, rest+"/auth/session", http.NoBody)
	require.NoError(t, err)
	r.Header.Set("Authorization", "Bearer "+token)

	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Len(t, resp.Cookies(), 1)

	return resp.Cookies()[0].Name + "=" + resp.Cookies()[0].Value
}

func TestDemoWorksWithTokensAndClientCertificates(t *testing.T) {
	t.Parallel()

	const token = "a-long-random-text-of-ann"

	dir, ca := t.TempDir(), testca.New(t, "demo")
	ca.Issue(dir, "localhost")

	in := func(name string) string { return filepath.Join(dir, name) }
	testca.WriteFile(t, in("token"), []byte(token))
	testca.WriteFile(t, in("access.yaml"), []byte("tokens: [{name: ann, role: operate, file: "+in("token")+"}]"))

	p := start(t, allOnFreePorts("--demo", "--demo-fault=none", "--demo-control=127.0.0.1:0", "--auth-file", in("access.yaml"),
		"--tls-cert-file", in("cert.pem"), "--tls-key-file", in("key.pem"), "--tls-client-ca-file", in("ca.pem"))...)
	port := p.match(`Home page +https://127\.0\.0\.1:(\d+)`)[0]

	certificate, err := tls.LoadX509KeyPair(in("cert.pem"), in("key.pem"))
	require.NoError(t, err)

	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	client := &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}}, DisableKeepAlives: true,
	}}

	p.await(time.Minute, "the traces of the shop", func() bool {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://localhost:"+port+"/api/v1/traces", http.NoBody)
		require.NoError(t, err)
		r.Header.Set("Authorization", "Bearer "+token)

		resp, err := client.Do(r)
		require.NoError(t, err)
		defer resp.Body.Close()

		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)

		return strings.Contains(string(text), "checkout")
	})
}
