package system

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

type processMemory struct {
	Service, Error string
	LimitTooSmall  bool
	Holders        []struct{ Name string }
}

func (s *system) memory() []processMemory {
	s.t.Helper()

	var list struct{ Processes []processMemory }
	require.Equal(s.t, http.StatusOK, s.get("/api/v1/memory", &list))
	return list.Processes
}

// The spans that arrive within one idle timeout do not fit into the limit, and their own limit is
// too high to protect the process.
func TestIntegrationSmallMemoryLimitDelaysSpansAndLosesNone(t *testing.T) {
	t.Parallel()

	const requests, spansPerRequest, spanBytes = 160, 32, 16 << 10
	s := startAll(t, tempPath(t, "data"), "--memory-limit", "128MiB", "--assembly-max-pending-bytes", "1GiB", "--assembly-trace-idle-timeout", "10s")
	require.False(t, s.memory()[0].LimitTooSmall, "an idle process fits")

	attributes := keyValues("blob", strings.Repeat("x", spanBytes))
	for range requests {
		now := uint64(time.Now().UnixNano())
		spans := make([]*tracepb.Span, spansPerRequest)
		for i := range spans {
			spans[i] = &tracepb.Span{
				TraceId: randomBytes(16), SpanId: randomBytes(8), Name: "write", Kind: tracepb.Span_SPAN_KIND_SERVER,
				StartTimeUnixNano: now - 1e6, EndTimeUnixNano: now, Attributes: attributes,
			}
		}

		resp, body := s.postOTLP(spanPayload(resourceWith("service.name", "writer"), spans...))
		require.Equal(t, http.StatusOK, resp.StatusCode, body)
	}

	s.gateway.await(3*time.Minute, "all spans", func() bool { return s.ledger().Kept == requests*spansPerRequest })
	require.EqualValues(t, requests*spansPerRequest, s.ledger().Received)

	require.True(t, s.memory()[0].LimitTooSmall)
	require.Equal(t, 1, strings.Count(s.gateway.output.String(), "the memory limit is too small"))

	_, metrics := s.getText("/metrics")
	require.Regexp(t, `(?m)^triflow_memory_limit_too_small\S* 1$`, metrics)
	require.Contains(t, metrics, `triflow_memory_used_bytes{holder="pending_spans"}`)
}

func TestIntegrationGatewayListsMemoryAndDiskOfEveryService(t *testing.T) {
	t.Parallel()

	ports := freePorts(t, len(services))
	var args []string
	for i, service := range services {
		args = append(args, "--peer", service+"=static:///127.0.0.1:"+ports[i])
	}

	s := startMicroservices(t, tempPath(t, "data"), ports, args...)

	holders := map[string][]string{}
	for _, p := range s.memory() {
		require.Empty(t, p.Error)

		holders[p.Service] = nil
		for _, h := range p.Holders {
			holders[p.Service] = append(holders[p.Service], h.Name)
		}
	}

	require.Len(t, holders, len(services)+1)
	require.Equal(t, []string{"requests", "wal_cache"}, holders["ingestion"])
	require.Contains(t, holders["assembly"], "pending_spans")

	var disk struct {
		Volumes []struct {
			Service, Error string
			Stores         []struct{ Name string }
		}
	}
	require.Equal(t, http.StatusOK, s.get("/api/v1/disk", &disk))
	require.Len(t, disk.Volumes, len(services), "the gateway has no data directory")

	owners := map[string]string{}

	for _, v := range disk.Volumes {
		require.Empty(t, v.Error)

		for _, store := range v.Stores {
			owners[store.Name] = v.Service
		}
	}

	require.Equal(t, map[string]string{"traces": "assembly", "logs": "logs", "metrics": "anomaly"}, owners)
}
