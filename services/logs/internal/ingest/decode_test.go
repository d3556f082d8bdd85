package ingest

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

func TestSeverityFallsBackToText(t *testing.T) {
	for _, c := range []struct {
		number       int32
		text         string
		kept, ranked int32
	}{
		{13, "ERROR", 13, 13},
		{0, "warning", 13, 13},
		{0, "Error", 17, 17},
		{0, "loud", 0, 0},
		{99, "error", 99, 17},
		{99, "", 99, 0},
		{-1, "", -1, 0},
	} {
		r := &otlplogsv1.LogRecord{SeverityNumber: otlplogsv1.SeverityNumber(c.number), SeverityText: c.text}
		require.Equal(t, c.kept, logstore.SeverityNumber(r))
		_, lines, err := decode(request(t, "s", r), received, new(entity.Cache))
		require.NoError(t, err)
		require.Equal(t, c.ranked, lines[0].Severity)
	}
}

func TestKubernetesRecordsWithoutAServiceAreNotLogs(t *testing.T) {
	for _, c := range []struct {
		service, key string
		want         entity.Signal
	}{
		{"", kube.TypeKey, entity.Kubernetes},
		{"", "k8s.event.reason", entity.Kubernetes},
		{kube.WatcherService, "k8s.event.reason", entity.Kubernetes},
		{kube.WatcherService, "log.iostream", entity.Logs},
		{"", "k8s.resource.name", entity.Kubernetes},
		{"", "log.iostream", entity.Logs},
		{"operator", "k8s.event.reason", entity.Logs},
	} {
		r := &otlplogsv1.LogRecord{Attributes: []*commonv1.KeyValue{{Key: c.key, Value: text("x")}}}

		_, lines, err := decode(request(t, c.service, r), received, new(entity.Cache))
		require.NoError(t, err)
		require.Equal(t, c.want, lines[0].signal, c)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(payload(f, "cart", "a", "b"))
	f.Add([]byte{0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		records, lines, err := decode(b, received, new(entity.Cache))
		require.Len(t, lines, len(records.Records))
		if err != nil {
			require.Empty(t, lines)
		}

		for i, l := range lines {
			require.GreaterOrEqual(t, l.Time.Year(), 1999)
			require.NotEmpty(t, l.resource.ServiceID)
			var r otlplogsv1.LogRecord
			require.NoError(t, proto.Unmarshal(records.BytesOf(records.Records[i].Raw), &r), "decoded records must be valid protobuf")
		}
	})
}

func TestDecodeSanitizesInvalidUTF8(t *testing.T) {
	b := payload(t, "cart", "bad x", "good")
	b[bytes.IndexByte(b, 'x')] = 0xff
	records, lines, err := decode(b, received, new(entity.Cache))
	require.NoError(t, err)
	require.Equal(t, []string{"bad \uFFFD", "good"}, []string{lines[0].Text, lines[1].Text})
	require.Len(t, records.Records, 2)
}

func TestStackFramesShareOneTemplateWithoutSeverity(t *testing.T) {
	records, lines, err := decode(payload(t, "cart",
		"panic: no cache", "goroutine 1 [running]:", "log.Panic({0x1?, 0x0?})", "log/log.go:396 +0x27", "INFO started",
	), received, new(entity.Cache))
	require.NoError(t, err)
	require.Len(t, records.Records, 5)
	var got []string
	for _, l := range lines {
		got = append(got, fmt.Sprint(l.Severity, " ", l.Text))
	}
	require.Equal(t, []string{"21 panic: no cache", "0 (stack frame)", "0 (stack frame)", "0 (stack frame)", "9 INFO started"}, got)
}
