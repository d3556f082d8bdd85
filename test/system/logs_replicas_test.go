package system

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// Ingestion partitions logs over two replicas. Each must answer for all services, also after the
// other was replaced by one with an empty disk and ClickHouse was unreachable.
func TestIntegrationLogsReplicasShareClickHouse(t *testing.T) {
	t.Parallel()
	const senders = 16
	db, ports, c := clickhousetest.New(t), freePorts(t, 3), &cluster{t: t}
	sampling, addresses := "127.0.0.1:"+ports[2], []string{"127.0.0.1:" + ports[0], "127.0.0.1:" + ports[1]}
	run := func(args ...string) *process {
		return start(t, append(args, "--data", t.TempDir(), "--admin", "127.0.0.1:0", "--peer", "sampling=static:///"+sampling,
			"--peer", "logs=static:///"+addresses[0]+","+addresses[1], "--peer", unreachablePeer("assembly"), "--peer", unreachablePeer("anomaly"))...)
	}
	run("sampling", "--listen", sampling)
	var replicas [2]*process
	for i, address := range addresses {
		replicas[i] = run("logs", "--listen", address, "--clickhouse", db.URL)
	}

	ingestion := run("ingestion", "--listen", "127.0.0.1:0", "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0")
	s := &system{t: t, otlpHTTP: "http://" + ingestion.match(`receiving OTLP.*http.address=(\S+)`)[0]}
	send := func(user string) {
		for i := range senders {
			resp, body := s.postOTLP(logPayload(resourceWith("service.name", fmt.Sprint("service-", i)), &logspb.LogRecord{Body: anyString("login of user " + user + " ok")}))
			require.Equal(t, http.StatusOK, resp.StatusCode, body)
		}
	}
	// requireAll waits until each replica has perService records of each service, and returns the templates.
	requireAll := func(perService int) (ids []string) {
		for _, address := range addresses {
			client := logsv1.NewLogsServiceClient(c.dial(address))
			ingestion.await(2*time.Minute, "all records on "+address, func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()

				ledger, _ := client.GetLedger(ctx, &logsv1.GetLedgerRequest{})
				return int(ledger.GetStored()) >= senders*perService
			})

			found, err := client.SearchLogs(t.Context(), &logsv1.SearchLogsRequest{})
			require.NoError(t, err)
			require.Len(t, found.GetLogs(), senders*perService)
			listed, err := client.ListTemplates(t.Context(), &logsv1.ListTemplatesRequest{})
			require.NoError(t, err)
			require.Len(t, listed.GetTemplates(), senders)

			ids = nil
			for _, template := range listed.GetTemplates() {
				require.EqualValues(t, perService, template.GetCount())
				ids = append(ids, template.GetId())
			}

			parameters, err := client.ListParameters(t.Context(), &logsv1.ListParametersRequest{TemplateId: ids[0]})
			require.NoError(t, err)
			require.Len(t, parameters.GetParameters()[0].GetTopValues(), perService)
		}
		return ids
	}

	for _, user := range []string{"alice", "bob", "carol"} {
		send(user)
	}

	before := requireAll(3)

	ingestion.match(`assigned partitions.*peer=logs.*instances="(\[\S+ \S+\])"`)
	db.SetReachable(false)
	send("dave")
	replicas[0].match(`(waiting for log storage)`)
	replicas[1].kill()
	run("logs", "--listen", addresses[1], "--clickhouse", db.URL)
	db.SetReachable(true)
	require.Equal(t, before, requireAll(4))
}
