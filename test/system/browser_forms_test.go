package system

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The browser names, corrects and mutes an open incident whose only receiver fails, and edits policies.
func TestIntegrationBrowserForms(t *testing.T) {
	b := openBrowser(t)

	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
	}))
	t.Cleanup(receiver.Close)

	s := startAll(t, tempPath(t, "data"), "--notify-webhook", receiver.URL, "--notify-webhook-secret=key")
	sendFailingShop(t, s.otlpHTTP, new(atomic.Bool))

	b.run(s.rest, "e2e:forms")
}

// A user signs in through an OpenID provider and approves a plan. Triflow crashes while it verifies the fix, and the
// open page shows the outcome.
func TestIntegrationBrowserApprovalAcrossRestart(t *testing.T) {
	b := openBrowser(t)

	var (
		isFixed atomic.Bool
		fixes   atomic.Int32
	)

	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		isFixed.Store(true)
		fixes.Add(1)
	}))
	t.Cleanup(target.Close)

	playbooks := tempPath(t, "playbooks.yaml")
	text := fmt.Sprintf("playbooks: [{name: fix, match: {ties: true, min_confidence: 0}, steps: [{webhook: {url: %q}}]}]", target.URL)
	require.NoError(t, os.WriteFile(playbooks, []byte(text), 0o600))

	ports := freePorts(t, 2)
	gateway := "127.0.0.1:" + ports[0]
	data := tempPath(t, "data")

	flags := []string{
		"--gateway-listen", gateway, "--ingestion-http", "127.0.0.1:" + ports[1],
		"--auth-file", writeLoginFile(t, startOpenIDProvider(t), "http://"+gateway),
		"--remediation-playbooks", playbooks, "--remediation-webhook-allow=127.0.0.1", "--remediation-webhook-secret=key",
	}

	s := startAll(t, data, flags...)
	sendFailingShop(t, s.otlpHTTP, &isFixed)

	browser := b.start(s.rest, "e2e:access")

	s.gateway.await(3*time.Minute, "the verification", func() bool {
		return browser.hasExited() || strings.Contains(getWithToken(t, s.rest+"/api/v1/remediations"), "REMEDIATION_STATE_VERIFYING")
	})
	s.gateway.kill()
	s = startAll(t, data, flags...)

	browser.wait()
	require.Contains(t, getWithToken(t, s.rest+"/api/v1/remediations"), "REMEDIATION_STATE_RECOVERED")
	require.EqualValues(t, 1, fixes.Load(), "the restart must not repeat the step")
}

// sendFailingShop sends the requests of recordedRequest until the test ends. It begins with five minutes of history, in
// whose last minute shop starts to fail, and continues in real time. shop fails until isFixed is set.
func sendFailingShop(t *testing.T, otlpHTTP string, isFixed *atomic.Bool) {
	const requestsPerSecond = 5

	next := time.Now().Add(-5 * time.Minute)
	faultStart := time.Now().Add(-time.Minute)

	var sender sync.WaitGroup
	t.Cleanup(sender.Wait)

	sender.Go(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()

		// Like an exporter, it keeps the spans that it could not send.
		var unsent []byte

		for {
			for ; time.Since(next) > time.Second; next = next.Add(time.Second / requestsPerSecond) {
				offset := time.Duration(next.Nanosecond())
				if next.After(faultStart) && !isFixed.Load() {
					offset += failingShopOffset
				}

				spans, _ := recordedRequest(next.Add(-offset), offset)
				unsent = append(unsent, spans...)
			}

			if postSpans(t.Context(), otlpHTTP, unsent) {
				unsent = nil
			}

			select {
			case <-t.Context().Done():
				return
			case <-ticker.C:
			}
		}
	})
}

// postSpans reports whether the server has accepted some spans.
func postSpans(ctx context.Context, otlpHTTP string, spans []byte) bool {
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, otlpHTTP+"/v1/traces", bytes.NewReader(spans))
	r.Header.Set("Content-Type", "application/x-protobuf")
	r.Header.Set("Authorization", "Bearer "+sendToken)

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer resp.Body.Close()

	return resp.StatusCode == http.StatusOK
}
