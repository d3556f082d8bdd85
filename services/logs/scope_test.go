package logs

import (
	"bytes"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/tenant"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func pushAs(t *testing.T, s *Service, name string, position uint64, p []byte) context.Context {
	t.Helper()

	done := make(chan struct{})
	b := batch("a", position, p, func() { close(done) })
	b.Tenant = name
	require.NoError(t, s.Push(t.Context(), b))
	<-done
	return tenant.NewContext(t.Context(), name)
}

func running(t *testing.T, dir string) (s *Service, stop func()) {
	s, err := New(settings.Defaults[Config](), deps(dir))
	require.NoError(t, err)
	return s, start(t, s)
}

func TestTenantsAreIsolated(t *testing.T) {
	s, _ := running(t, t.TempDir())
	shop := pushAs(t, s, "shop", 1, payload(t, "api", "public"))
	push(t, s, "a", 2, payload(t, "api", "private", "private"))
	private := &logsv1.GetLogRequest{Id: search(t, s, &logsv1.SearchLogsRequest{})[1].GetId()}
	_, err := s.server.GetLog(t.Context(), private)
	require.NoError(t, err)

	for ctx, want := range map[context.Context]int{shop: 1, tenant.NewContext(t.Context(), "new"): 0} {
		found, err := s.server.SearchLogs(ctx, &logsv1.SearchLogsRequest{})
		require.NoError(t, err)
		require.Len(t, found.GetLogs(), want)

		templates, err := s.server.ListTemplates(ctx, &logsv1.ListTemplatesRequest{})
		require.NoError(t, err)
		require.Len(t, templates.GetTemplates(), want)

		ledger, err := s.server.GetLedger(ctx, &logsv1.GetLedgerRequest{})
		require.NoError(t, err)
		require.EqualValues(t, want, ledger.GetStored())

		groups, err := s.server.AggregateLogs(ctx, &logsv1.AggregateLogsRequest{Logs: &logsv1.SearchLogsRequest{Tenant: tenant.Default}})
		require.NoError(t, err)
		require.Empty(t, groups.GetGroups())

		_, err = s.server.GetLog(ctx, private)
		require.Equal(t, codes.NotFound, status.Code(err))
		_, err = s.server.DeleteLogs(ctx, &logsv1.DeleteLogsRequest{Tenant: tenant.Default})
		require.Equal(t, codes.NotFound, status.Code(err))
	}
}

func filesContain(t *testing.T, dir, text string) (found bool) {
	require.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			var data []byte
			data, err = os.ReadFile(path)
			found = found || bytes.Contains(data, []byte(text))
		}
		return err
	}))
	return found
}

func TestDeleteRemovesTextFromTemplatesAndDisk(t *testing.T) {
	dir := t.TempDir()
	s, stop := running(t, dir)
	secret := payload(t, "api", "password is zqxjkvbw")
	push(t, s, "a", 1, secret)
	shop := pushAs(t, s, "shop", 2, payload(t, "api", "kept"))
	require.True(t, filesContain(t, dir, "zqxjkvbw"))

	deleted, err := s.server.DeleteLogs(t.Context(), &logsv1.DeleteLogsRequest{Tenant: tenant.Default})
	require.NoError(t, err)
	require.EqualValues(t, 1, deleted.GetRecords())
	require.Empty(t, counts(t, s))
	stop()
	require.False(t, filesContain(t, dir, "zqxjkvbw"))

	s, _ = running(t, dir)
	push(t, s, "a", 1, secret)
	require.Empty(t, search(t, s, &logsv1.SearchLogsRequest{}), "a redelivery must not restore deleted records")
	require.Empty(t, counts(t, s))
	kept, err := s.server.SearchLogs(shop, &logsv1.SearchLogsRequest{})
	require.NoError(t, err)
	require.Len(t, kept.GetLogs(), 1)
	push(t, s, "a", 3, secret)
	require.Len(t, search(t, s, &logsv1.SearchLogsRequest{}), 1, "deleted records can be sent again")
}

func attributes(pairs ...string) (out []*commonv1.KeyValue) {
	for pair := range slices.Chunk(pairs, 2) {
		out = append(out, &commonv1.KeyValue{Key: pair[0], Value: text(pair[1])})
	}
	return out
}

func TestServicesAreIdentifiedByEntity(t *testing.T) {
	s, _ := running(t, t.TempDir())
	var data otlplogsv1.LogsData

	for _, resource := range [][]string{
		{"service.name", "api"},
		{"service.name", "api", "service.namespace", "a", "deployment.environment.name", "prod"},
		{"k8s.deployment.name", "api", "k8s.namespace.name", "b", "k8s.pod.name", "api-0", "k8s.node.name", "n1"},
		{"service.name", "api,v2"},
	} {
		data.ResourceLogs = append(data.ResourceLogs, &otlplogsv1.ResourceLogs{
			Resource:  &resourcev1.Resource{Attributes: attributes(resource...)},
			ScopeLogs: []*otlplogsv1.ScopeLogs{{LogRecords: []*otlplogsv1.LogRecord{{Body: text("started")}}}},
		})
	}

	p, err := proto.Marshal(&data)
	require.NoError(t, err)
	push(t, s, "a", 1, p)

	for filter, want := range map[string]int{"api": 3, "api,namespace=": 1, "api,namespace=a,environment=prod": 1, "api,namespace=c": 0, "api,v2": 1} {
		require.Len(t, search(t, s, &logsv1.SearchLogsRequest{Service: filter}), want, filter)
		out, err := s.server.ListTemplates(t.Context(), &logsv1.ListTemplatesRequest{Service: filter})
		require.NoError(t, err)
		require.Len(t, out.GetTemplates(), want, filter)
	}

	pod, want := &logsv1.SearchLogsRequest{Service: "api,namespace=b"}, []string{"api", "api,namespace=b", "api-0", "n1"}
	r := search(t, s, pod)[0]
	require.Equal(t, want, []string{r.GetService(), r.GetServiceId(), r.GetInstance(), r.GetHost()})
	groups, err := s.server.AggregateLogs(t.Context(), &logsv1.AggregateLogsRequest{Logs: pod, GroupBy: []string{"service", "service_id", "instance", "host"}})
	require.NoError(t, err)
	require.Equal(t, want, groups.GetGroups()[0].GetValues())
	groups, err = s.server.AggregateLogs(t.Context(), &logsv1.AggregateLogsRequest{GroupBy: []string{"service"}, MaxGroups: 1})
	require.NoError(t, err)
	require.Equal(t, []uint64{3, 1}, []uint64{groups.GetGroups()[0].GetCount(), groups.GetOther()})
}

func TestExceptionTypeSeparatesTemplates(t *testing.T) {
	s, _ := running(t, t.TempDir())
	var records []*otlplogsv1.LogRecord

	for _, kind := range []string{"Type", "Range", "Database", "Timeout", "Syntax", "Abort", "Type"} {
		records = append(records, &otlplogsv1.LogRecord{Body: text("the request has failed"), Attributes: attributes("exception.type", kind+"Error")})
	}
	push(t, s, "a", 1, request(t, "api", records...))
	out, err := s.server.ListTemplates(t.Context(), &logsv1.ListTemplatesRequest{})
	require.NoError(t, err)
	require.Len(t, out.GetTemplates(), 6)
	require.Equal(t, "the request has failed exception.type=TypeError", out.GetTemplates()[0].GetTemplate())
}
