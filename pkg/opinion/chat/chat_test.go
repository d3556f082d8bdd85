package chat

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/opinion"
)

const key = "key-of-the-test"

func serve(t *testing.T, handler http.HandlerFunc) Config {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)

	keyFile := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(keyFile, []byte(key+"\n"), 0o600))

	return Config{URL: settings.URL(server.URL + "/v1/"), Name: "small", KeyFile: keyFile, Timeout: time.Minute}
}

func TestRequestHasOnlyThePromptAndTheSchema(t *testing.T) {
	cfg := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)

		assert.Equal(t, "/v1/chat/completions", r.URL.Path)
		assert.Equal(t, "Bearer "+key, r.Header.Get("Authorization"))
		assert.JSONEq(t, `{"model":"small","stream":false,"max_tokens":8192,"temperature":0.01,"messages":[{"role":"user","content":"why?"}],
			"response_format":{"type":"json_schema","json_schema":{"name":"second_opinion","strict":true,"schema":`+opinion.Schema+`}}}`, string(body))

		_, _ = io.WriteString(w, `{"choices":[{"message":{"content":"because `+key+`"}}],"usage":{"prompt_tokens":7,"completion_tokens":3}}`)
	})

	reply, err := cfg.Send(t.Context(), "why?")
	require.NoError(t, err)
	require.Equal(t, Reply{Text: "because ***", InputTokens: 7, OutputTokens: 3}, reply)
}

func TestEachFailureHasOneRequestAndOneReason(t *testing.T) {
	tests := []struct {
		name       string
		status     int
		body, want string
	}{
		{name: "wrong key", status: 401, body: `{"error":{"message":"bad key key-of"}}`, want: "status 401 Unauthorized; check the setting diagnosis.model-key-file"},
		{name: "rate limit", status: 429, body: `{"error":{"message":"` + key + ` must\nwait: https://a.example"}}`, want: "status 429 Too Many Requests: *** must wait: (link removed)"},
		{name: "wrong path", status: 404, body: "not found", want: "status 404 Not Found; the setting diagnosis.model-url usually ends with /v1"},
		{name: "proxy", status: 502, body: "<html>", want: "status 502 Bad Gateway"},
		{name: "redirect", status: 307, want: "a redirect; set diagnosis.model-url to its target"},
		{name: "web page", status: 200, body: "<html>", want: "is not a chat completion"},
		{name: "huge response", status: 200, body: `{"id":"` + strings.Repeat("x", maxResponseBytes) + `"}`, want: "is larger than 1 MiB"},
		{name: "late error", status: 200, body: `{"error":{"message":"quota"}}`, want: "responded with an error: quota"},
		{name: "no choice", status: 200, body: `{}`, want: "has no answer"},
		{name: "long reasoning", status: 200, body: `{"choices":[{"finish_reason":"length"}]}`, want: "or at the end of the model's context"},
		{name: "refusal", status: 200, body: `{"choices":[{"message":{"refusal":"no"}}]}`, want: "refused to answer"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var requests atomic.Int32

			cfg := serve(t, func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				w.Header().Set("Location", "/elsewhere")
				w.WriteHeader(test.status)
				_, _ = io.WriteString(w, test.body)
			})

			_, err := cfg.Send(t.Context(), "why?")
			require.Error(t, err)
			require.True(t, strings.HasSuffix(err.Error(), test.want), err)
			require.EqualValues(t, 1, requests.Load())
		})
	}
}

func TestSlowAndUnreachableServers(t *testing.T) {
	cfg := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		<-r.Context().Done()
	})
	cfg.Timeout = 10 * time.Millisecond

	_, err := cfg.Send(t.Context(), "why?")
	require.EqualError(t, err, "the model did not answer within 10ms; see the setting diagnosis.model-timeout")

	cfg = serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })

	_, err = cfg.Send(t.Context(), "why?")
	require.EqualError(t, err, "the model's server closed the connection without an answer")

	cfg.URL = "http://127.0.0.1:1/v1"

	_, err = cfg.Send(t.Context(), "why?")
	require.EqualError(t, err, "the model's server cannot be reached: connection refused")
}

func TestValidate(t *testing.T) {
	const address = "https://model.example/v1"

	for want, cfg := range map[string]Config{
		"model-url is required":    {Name: "m"},
		"model-name is required":   {URL: address},
		`got "model.example"`:      {URL: "model.example", Name: "m"},
		`got "https://***@a/v1"`:   {URL: "https://u:hunter2@a/v1", Name: "m"},
		"model-tenants":            {URL: address, Name: "m", Tenants: []string{"*"}},
		"timeout must be between ": {URL: address, Name: "m"},
	} {
		require.ErrorContains(t, cfg.Validate(), want)
	}

	require.NoError(t, Config{}.Validate())
	require.Error(t, Config{Tenants: []string{"default"}}.CheckTenant("default"))
}

func TestAnswerInPartsIsJoinedWithoutItsReasoning(t *testing.T) {
	cfg := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"choices":[{"message":{"content":[
			{"type":"thinking","thinking":[{"type":"text","text":"Let me see."}]},
			{"type":"text","text":"because "},{"type":"text","text":"`+key+`"}]}}]}`)
	})

	reply, err := cfg.Send(t.Context(), "why?")
	require.NoError(t, err)
	require.Equal(t, "because ***", reply.Text)
}

func TestKeyFileMayBeUTF16(t *testing.T) {
	cfg := Config{KeyFile: filepath.Join(t.TempDir(), "key")}
	require.NoError(t, os.WriteFile(cfg.KeyFile, []byte("\xff\xfek\x001\x00\r\x00\n\x00"), 0o600))

	got, err := cfg.ReadKey()
	require.NoError(t, err)
	require.Equal(t, "k1", got)
}
