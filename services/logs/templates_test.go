package logs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/config/settings"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func TestCountsAgreeAfterMergeAndRestart(t *testing.T) {
	dir := t.TempDir()
	users := strings.Fields("amber birch cedar dune ember fern grove heath iris juniper kelp larch")
	for range 2 {
		s, err := New(settings.Defaults[Config](), deps(dir))
		require.NoError(t, err)
		stop := start(t, s)
		for i, user := range users {
			push(t, s, "a", uint64(i+1), payload(t, "pay", "transfer of 10 for "+user+" accepted"))
		}

		list, err := s.server.ListTemplates(t.Context(), &logsv1.ListTemplatesRequest{})
		require.NoError(t, err)
		require.Len(t, list.GetTemplates(), 1)
		template := list.GetTemplates()[0]
		require.EqualValues(t, len(users), template.GetCount())
		require.NotEmpty(t, template.GetMergedIds())

		counted, err := s.server.AggregateLogs(t.Context(), &logsv1.AggregateLogsRequest{GroupBy: []string{"template"}})
		require.NoError(t, err)
		require.Len(t, counted.GetGroups(), 1)
		require.Equal(t, []string{template.GetId()}, counted.GetGroups()[0].GetValues())
		require.Equal(t, template.GetCount(), counted.GetGroups()[0].GetCount())

		for _, templateID := range append(template.GetMergedIds(), template.GetId()) {
			records := search(t, s, &logsv1.SearchLogsRequest{TemplateId: templateID})
			require.Len(t, records, len(users))

			for _, r := range records {
				require.Equal(t, template.GetId(), r.GetTemplateId())
				require.Equal(t, template.GetTemplate(), r.GetTemplate())
				got, err := s.server.GetLog(t.Context(), &logsv1.GetLogRequest{Id: r.GetId()})
				require.NoError(t, err)
				require.Equal(t, template.GetId(), got.GetLog().GetTemplateId())
			}
		}
		stop()
	}
}

func TestParameters(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	push(t, s, "a", 1, payload(t, "cart", "sent 3 items to 10.0.0.1", "sent 4 items to 10.0.0.2", "sent 4  items to 10.0.0.3"))
	latest := search(t, s, &logsv1.SearchLogsRequest{})[0]
	require.Equal(t, []string{"4", "10.0.0.3"}, latest.GetParameters())
	out, err := s.server.ListParameters(t.Context(), &logsv1.ListParametersRequest{TemplateId: latest.GetTemplateId()})
	require.NoError(t, err)
	require.Len(t, out.GetParameters(), 2)
	require.Equal(t, &logsv1.ParameterValue{Value: "4", Count: 2}, out.GetParameters()[0].GetTopValues()[0])
	require.EqualValues(t, 3, out.GetParameters()[1].GetDistinctValues())
}
