package spanclass

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/otlp"
)

// The spans are from test/lab/recordings.
func TestClassOfRecordedSpans(t *testing.T) {
	for source, c := range map[string]struct {
		name, attrs  string
		kind, status uint8

		wantPeer    string
		wantOutcome Outcome
		wantMessage bool
	}{
		"Spring Boot 4.0.10, handled 500": {
			name: "http post", kind: otlp.KindServer,
			attrs:       "method=POST outcome=SERVER_ERROR status='500' uri=UNKNOWN",
			wantOutcome: Error,
		},
		"Spring Boot 3.5.16, call without a response": {
			name: "http post", kind: otlp.KindClient, status: otlp.StatusError,
			attrs:    "client.name=bank http.url=https://bank/v1/transfers method=POST outcome=UNKNOWN status=CLIENT_ERROR uri=none",
			wantPeer: "bank", wantOutcome: Error,
		},
		"datasource-micrometer 1.2.0": {
			name: "query", kind: otlp.KindClient,
			attrs:    "jdbc.datasource.name=flowable jdbc.query[0]=SELECT~RES.*~from~ACT_HI_ACTINST~RES peer.service=flowable",
			wantPeer: "flowable", wantMessage: true,
		},
		"Lettuce 6.8.2": {
			name: "evalsha", kind: otlp.KindClient,
			attrs:    "db.operation=EVALSHA db.system=redis net.sock.peer.addr=redis net.sock.peer.port='6379' peer.service=Redis",
			wantPeer: "redis@redis",
		},
		"Java agent 2.34.0, Kafka": {
			name: "hapi.public.hfj_res_ver publish", kind: otlp.KindProducer,
			attrs:    "messaging.system=kafka messaging.operation=publish messaging.destination.name=hapi.public.hfj_res_ver",
			wantPeer: "kafka@hapi.public.hfj_res_ver",
		},
		"Celery 5.6.3": {
			name: "run/pretix.base.services.cart.add_items_to_cart", kind: otlp.KindConsumer, status: otlp.StatusError,
			attrs:       "celery.action=run celery.state=FAILURE messaging.destination=checkout messaging.message.id=c049245f",
			wantOutcome: Error, wantMessage: true,
		},
		"Envoy 1.40.0, failed connection": {
			name: "router pretix-web egress", kind: otlp.KindClient,
			attrs:       "error=true upstream_address=10.0.0.21:8345 upstream_cluster=pretix-web http.status_code='0' response_flags=UF",
			wantOutcome: Error,
		},
	} {
		t.Run(source, func(t *testing.T) {
			class := Classify(scan(t, c.name, c.kind, c.status, c.attrs))

			assert.Equal(t, c.wantPeer, string(class.Peer.AppendName(nil)))
			assert.Equal(t, c.wantOutcome, class.Outcome)
			assert.Equal(t, c.wantMessage, class.Message != 0)
		})
	}
}

func TestSpringCloudGatewaySpansLackRoute(t *testing.T) {
	assert.True(t, LacksRoute("http get"))
	assert.False(t, LacksRoute("http get /runtime/tasks"))
}
