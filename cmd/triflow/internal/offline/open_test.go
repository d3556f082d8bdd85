package offline

import (
	"context"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
)

func TestOpenUIAdmitsOnlyItsUser(t *testing.T) {
	var network Network

	listener, err := network.Listen(GatewayAddress)
	require.NoError(t, err)

	gateway := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go gateway.Serve(listener)
	defer gateway.Close()

	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	var output strings.Builder

	launched := make(chan string, 1)
	result := make(chan error, 1)
	go func() {
		result <- openUI(ctx, network.Client(), "/incidents/1", Limitations{}, &output, func(path string) { launched <- path })
	}()

	redirectFile := <-launched
	redirect, err := os.ReadFile(redirectFile)
	require.NoError(t, err)

	linkPattern := regexp.MustCompile(`http://\S+code=\w+`)
	flags := regexp.MustCompile(`--server (\S+) --token-file (\S+)`).FindStringSubmatch(output.String())
	server, tokenFile := flags[1], flags[2]

	statusOf := func(client *http.Client, method, url string) int {
		req, err := http.NewRequest(method, url, nil)
		require.NoError(t, err)

		resp, err := client.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())

		return resp.StatusCode
	}

	newBrowser := func() *http.Client {
		jar, err := cookiejar.New(nil)
		require.NoError(t, err)

		return &http.Client{Jar: jar}
	}

	for _, path := range []string{"/", "/login", "/login?code=A", "/mcp", "/metrics", "/api/v1/logs", "/triflow.diagnosis.v1.DiagnosisService/GetIncident"} {
		require.Equal(t, http.StatusUnauthorized, statusOf(newBrowser(), http.MethodGet, server+path), path)
		require.Equal(t, http.StatusUnauthorized, statusOf(newBrowser(), http.MethodPost, server+path), path)
	}

	for _, link := range []string{linkPattern.FindString(string(redirect)), linkPattern.FindString(output.String())} {
		browser := newBrowser()
		require.Equal(t, http.StatusOK, statusOf(browser, http.MethodGet, link))
		require.Equal(t, http.StatusOK, statusOf(browser, http.MethodGet, link), "the browser is signed in")
		require.Equal(t, http.StatusUnauthorized, statusOf(newBrowser(), http.MethodGet, link), "the link was used")
	}

	for _, path := range []string{tokenFile, redirectFile} {
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.EqualValues(t, 0o600, info.Mode().Perm())
	}

	client := cli.ClientFlags{TokenFile: tokenFile}.Client()
	require.Equal(t, http.StatusOK, statusOf(client, http.MethodPost, server+"/mcp"))

	require.NoError(t, os.WriteFile(tokenFile, []byte("wrong"), 0o600))
	require.Equal(t, http.StatusUnauthorized, statusOf(client, http.MethodPost, server+"/mcp"))

	stop()
	require.NoError(t, <-result)
	require.NoDirExists(t, filepath.Dir(tokenFile))
}
