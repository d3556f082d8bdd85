package monitor

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

func TestFailureIsLoggedOnceUntilRecovery(t *testing.T) {
	var log strings.Builder
	scopes := []cluster.Scope{{Kind: object.KindPod}, {Kind: object.KindNode}}
	m := New(scopes, nil, time.Now, slog.New(slog.NewTextHandler(&log, nil)))

	refused, forbidden := errors.New("connection refused"), apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("no role"))
	for _, err := range []error{refused, refused, nil, refused, nil, forbidden, forbidden} {
		for _, scope := range scopes {
			m.SetStatus(scope, err)
		}
	}

	require.Equal(t, 2, strings.Count(log.String(), "connection refused"), "once for each outage")
	require.Equal(t, 2, strings.Count(log.String(), "no role"), "once for each resource")
}

func TestLaterListReportsMissedEdits(t *testing.T) {
	var sent []string
	scope := cluster.Scope{Kind: object.KindDeployment}
	m := New(nil, func(r *logspb.LogRecord) { sent = append(sent, r.GetBody().GetStringValue()) }, time.Now, slog.Default())

	for _, replicas := range []string{"1", "1", "2"} {
		o, err := object.Decode(scope.Kind, []byte(`{"metadata": {"name": "cart"}, "spec": {"replicas": `+replicas+`}}`))
		require.NoError(t, err)
		m.Replace(scope, []*object.Object{o})
	}

	m.Replace(scope, nil)
	require.Equal(t, []string{"Deployment cart: spec.replicas from 1 to 2", "Deployment cart was deleted"}, sent)
}
