package export_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/delivery/export"
)

func TestSmallBatchesAreMerged(t *testing.T) {
	const n = 500
	b := newBackend(t, "grpc", firstReplies(reply{err: status.Error(codes.Unavailable, "starting")}))
	cfg := fastConfig(export.RoundRobin, b)
	cfg.Concurrency, cfg.Batch.Items = 1, 100
	r := run(t, cfg)
	var done []<-chan struct{}
	var want []string

	for i := range n {
		want = append(want, fmt.Sprint(i))
		done = append(done, r.push(request(t, want[i], 1), 1))
	}

	for _, d := range done {
		<-d
	}
	require.ElementsMatch(t, want, b.names())
	require.Less(t, b.requests, n)
	require.GreaterOrEqual(t, b.requests, 1+n/100)
}

func TestPoisonBatchIsIsolated(t *testing.T) {
	for reason, poisoned := range map[string]reply{
		"InvalidArgument": {err: status.Error(codes.InvalidArgument, "bad")}, "ResourceExhausted": {err: status.Error(codes.ResourceExhausted, "too large")},
		"Internal": {err: status.Error(codes.Internal, "a panic")}, "Unknown": {err: status.Error(codes.Unknown, "odd")},
		"HTTP 400": {status: 400}, "HTTP 413": {status: 413}, "HTTP 422": {status: 422}, "HTTP 500": {status: 500},
	} {
		t.Run(reason, func(t *testing.T) {
			scheme := "grpc"
			if poisoned.status != 0 {
				scheme = "http"
			}

			b := newBackend(t, scheme, nil)
			b.validate = func(r *collectorv1.ExportTraceServiceRequest) reply {
				for _, rs := range r.GetResourceSpans() {
					if rs.GetScopeSpans()[0].GetSpans()[0].GetName() == "poison" {
						return poisoned
					}
				}
				return reply{}
			}
			r := run(t, fastConfig(export.RoundRobin, b))
			var done []<-chan struct{}
			var want []string
			for i := range 20 {
				name := fmt.Sprint("good ", i)
				if i == 13 {
					name = "poison"
				} else {
					want = append(want, name)
				}

				done = append(done, r.push(request(t, name, 1), 1))
			}

			for _, d := range done {
				<-d
			}
			require.ElementsMatch(t, want, b.names())
			require.Equal(t, map[string]uint64{reason: 1}, r.Stats().Dropped)
			require.Equal(t, uint64(1), r.waitFault("rejected").Items)
		})
	}
}

func TestPartialSuccessOfMergedRequestIsCountedOnce(t *testing.T) {
	b := newBackend(t, "http", firstReplies(reply{rejected: 2}))
	cfg := fastConfig(export.RoundRobin, b)
	cfg.Batch.Items = 6
	cfg.Batch.Linger = 1 << 40
	r := run(t, cfg)
	one, two := r.push(request(t, "one", 1, 2, 3), 3), r.push(request(t, "two", 1, 2, 3), 3)
	<-one
	<-two
	require.Equal(t, uint64(2), r.Stats().Rejected)
	require.Equal(t, uint64(2), r.waitFault("rejected").Items)
	require.Equal(t, 1, b.requests)
}

func TestValidateBatchingAndTLS(t *testing.T) {
	cfg := fastConfig(export.RoundRobin, &backend{scheme: "http", address: "a:1"})
	cfg.Compression, cfg.TenantHeader, cfg.Batch = "lzma", "a b", export.BatchConfig{Items: -1, Bytes: -1, Linger: -1}
	cfg.Endpoints = append(cfg.Endpoints, []export.Endpoint{
		{URL: "https://a:2", TLS: export.TLS{InsecureSkipVerify: true}},
		{URL: "grpcs://a:3", TLS: export.TLS{CertFile: "cert.pem"}},
		{URL: "grpc://a:4", TLS: export.TLS{ServerName: "b"}},
		{URL: "https://me:hunter2@a:5"},
		{URL: "https://a:6", Secrets: map[string]export.Secret{"grpc-odd": {Env: "A"}}},
		{URL: "grpcs://a"},
	}...)
	err := cfg.Validate()

	for _, want := range []string{
		`compression must be gzip, zstd or none, got "lzma"`, "tenant_header must be a non-reserved header name", "batch.items must be positive, got -1",
		"batch.bytes must be positive, got -1", "batch.linger must be positive, got -1ns",
		"endpoints[1].tls.insecure_skip_verify is not supported; set ca_file",
		`endpoints[2].tls.cert_file and key_file must be set together, got "cert.pem" and ""`,
		"endpoints[3].tls requires a grpcs or https URL, got grpc://a:4",
		"endpoints[4].url must not contain credentials", `endpoints[5].secrets: "grpc-odd"`, "must have the form grpcs://host:port",
	} {
		require.ErrorContains(t, err, want)
	}
	require.NotContains(t, err.Error(), "hunter2")
}
