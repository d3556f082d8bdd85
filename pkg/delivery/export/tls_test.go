package export_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/pkg/delivery/export"
)

// newTLSBackend starts a backend that requires mutual TLS.
func newTLSBackend(t *testing.T, scheme string, a *testca.Authority, name string, protocols ...string) *backend {
	b := &backend{
		scheme: scheme, more: make(chan struct{}), traces: make(map[string]bool),
		tls: serverTLSConfig(t, a, name, protocols...),
	}
	b.start(t)
	t.Cleanup(b.kill)
	return b
}

func serverTLSConfig(t *testing.T, a *testca.Authority, name string, protocols ...string) *tls.Config {
	pair, err := tls.X509KeyPair(a.Sign(name))
	require.NoError(t, err)

	pool := x509.NewCertPool()
	pool.AddCert(a.Cert)
	return &tls.Config{
		Certificates: []tls.Certificate{pair}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, NextProtos: protocols,
	}
}

// clientTLSConfig issues a client certificate to dir and returns a configuration that uses it.
func clientTLSConfig(a *testca.Authority, dir string, b *backend) export.Config {
	a.Issue(dir, "client")

	cfg := fastConfig(export.RoundRobin, b)
	cfg.Endpoints[0].TLS = export.TLS{
		CAFile: filepath.Join(dir, "ca.pem"), CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem"),
		ServerName: "backend",
	}
	return cfg
}

func TestMutualTLS(t *testing.T) {
	for name, c := range map[string]struct {
		scheme    string
		protocols []string
		want      string
	}{
		"gRPC":     {"grpcs", []string{"h2"}, ""},
		"HTTP/2":   {"https", []string{"h2", "http/1.1"}, "HTTP/2.0"},
		"HTTP/1.1": {"https", []string{"http/1.1"}, "HTTP/1.1"},
	} {
		t.Run(name, func(t *testing.T) {
			a := testca.New(t, "acme")
			b := newTLSBackend(t, c.scheme, a, "backend", c.protocols...)
			r := run(t, clientTLSConfig(a, t.TempDir(), b))
			<-r.push(request(t, "one", 1), 1)
			require.Equal(t, []string{"one"}, b.names())
			b.wait(t, func() bool { return b.protocol == c.want })
		})
	}
}

func TestUntrustedServerGetsNoData(t *testing.T) {
	a, other := testca.New(t, "acme"), testca.New(t, "other")
	for _, scheme := range []string{"grpcs", "https"} {
		for name, ca := range map[string]*testca.Authority{"backend": other, "someone": a} {
			t.Run(scheme+" "+name, func(t *testing.T) {
				b := newTLSBackend(t, scheme, ca, name, "h2")
				r := run(t, clientTLSConfig(a, t.TempDir(), b))
				done := r.push(request(t, "one", 1), 1)
				require.Contains(t, r.waitFault("unreachable").Message, "certificate")
				require.Empty(t, b.names())

				select {
				case <-done:
					t.Fatal("batch completed without being delivered")
				default:
				}
			})
		}
	}
}

func TestCertificateRotation(t *testing.T) {
	for _, scheme := range []string{"grpcs", "https"} {
		t.Run(scheme, func(t *testing.T) {
			a, next := testca.New(t, "acme"), testca.New(t, "acme, a year later")
			dir := t.TempDir()
			b := newTLSBackend(t, scheme, a, "backend", "h2")
			r := run(t, clientTLSConfig(a, dir, b))
			<-r.push(request(t, "one", 1), 1)
			b.kill()
			b.tls = serverTLSConfig(t, next, "backend", "h2")
			b.start(t)
			done := r.push(request(t, "two", 2), 1)
			r.waitFault("unreachable")
			next.Issue(dir, "client")
			<-done
			require.Equal(t, []string{"one", "two"}, b.names())
		})
	}
}

func TestInvalidCertificateReloadKeepsPrevious(t *testing.T) {
	a := testca.New(t, "acme")
	dir := t.TempDir()
	b := newTLSBackend(t, "https", a, "backend", "http/1.1")
	r := run(t, clientTLSConfig(a, dir, b))
	<-r.push(request(t, "one", 1), 1)

	_, key := a.Sign("another")
	testca.WriteFile(t, filepath.Join(dir, "key.pem"), key) // does not match the certificate
	b.kill()
	b.start(t)
	<-r.push(request(t, "two", 2), 1)
	require.NoError(t, os.Remove(filepath.Join(dir, "ca.pem")))
	b.kill()
	b.start(t)
	<-r.push(request(t, "three", 3), 1)
	require.Equal(t, []string{"one", "two", "three"}, b.names())
}

func TestInvalidCertificateFailsNew(t *testing.T) {
	a := testca.New(t, "acme")
	dir := t.TempDir()
	cfg := clientTLSConfig(a, dir, &backend{scheme: "https", address: "127.0.0.1:1"})
	for file, want := range map[string]string{"ca.pem": "certificate", "cert.pem": "certificate", "key.pem": "key"} {
		content, err := os.ReadFile(filepath.Join(dir, file))
		require.NoError(t, err)
		testca.WriteFile(t, filepath.Join(dir, file), bytes.Repeat([]byte("x"), 10))

		_, err = export.New(cfg, deps(slog.DiscardHandler))
		require.ErrorContains(t, err, "export to tempo: endpoints[0]: tls: read")
		require.ErrorContains(t, err, want)
		testca.WriteFile(t, filepath.Join(dir, file), content)
	}
	require.NoError(t, os.Remove(filepath.Join(dir, "ca.pem")))

	_, err := export.New(cfg, deps(slog.DiscardHandler))
	require.ErrorIs(t, err, os.ErrNotExist)
}
