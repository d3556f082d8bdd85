package gateway

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// publicMethods returns the methods that the gateway serves.
func publicMethods() (all []protoreflect.MethodDescriptor) {
	for _, s := range services() {
		for i := range s.descriptor.Methods().Len() {
			if m := s.descriptor.Methods().Get(i); proto.HasExtension(m.Options(), annotations.E_Http) {
				all = append(all, m)
			}
		}
	}
	return all
}

func TestEveryListThatCanGrowIsPaginated(t *testing.T) {
	bounded := map[protoreflect.Name]string{
		"ListDestinations":   "one row per configured destination",
		"ListReceivers":      "one row per configured receiver",
		"ListRuntimeConfigs": "one row per kind of configuration",
		"ListProcesses":      "one row per process",
		"ListVolumes":        "one row per process",
		"ListParameters":     "one row per wildcard of a template",
		"ListSequences":      "the request sets max_patterns",
	}
	pagedByService := []protoreflect.Name{
		"ListAgents", "ListAlerts", "ListAnomalies", "ListAuditEntries", "ListChanges", "ListControlFaults", "ListEntities", "ListFaults",
		"ListIncidents", "ListRemediations", "ListSenders", "ListTemplates", "SearchLogs", "SearchTraces",
	}

	for _, m := range publicMethods() {
		isList := strings.HasPrefix(string(m.Name()), "List") || strings.HasPrefix(string(m.Name()), "Search")
		if !isList || bounded[m.Name()] != "" {
			continue
		}

		require.NotNil(t, m.Input().Fields().ByName("page_size"), m.FullName())
		require.NotNil(t, m.Input().Fields().ByName("page_token"), m.FullName())
		require.NotNil(t, m.Output().Fields().ByName("next_page_token"), m.FullName())

		if _, isWhole := wholeLists()[procedure(m)]; !isWhole {
			require.Contains(t, pagedByService, m.Name(), "add the method to wholeLists, or paginate it in its service")
		}
	}
}

// replyConn answers every call with a copy of a response.
type replyConn struct {
	grpc.ClientConnInterface
	response proto.Message
}

func (c replyConn) Invoke(_ context.Context, _ string, _, out any, _ ...grpc.CallOption) error {
	proto.Merge(out.(proto.Message), c.response)
	return nil
}

func TestPagesOfEveryWholeListHaveAllRows(t *testing.T) {
	for _, m := range publicMethods() {
		list, isWhole := wholeLists()[procedure(m)]
		if !isWhole {
			continue
		}

		t.Run(string(m.Name()), func(t *testing.T) {
			whole := newMessage(m.Output()).ProtoReflect()
			rows := whole.Mutable(m.Output().Fields().ByName(list.rows)).List()

			for i := range 5 {
				row := rows.AppendMutable().Message()
				for _, name := range list.key {
					switch field := row.Descriptor().Fields().ByName(name); field.Kind() {
					case protoreflect.StringKind:
						row.Set(field, protoreflect.ValueOfString(fmt.Sprint("row", i)))
					case protoreflect.Uint64Kind:
						row.Set(field, protoreflect.ValueOfUint64(uint64(i)))
					}
				}
			}

			conn := pagingConn{replyConn{response: whole.Interface()}, wholeLists()}
			req := newMessage(m.Input()).ProtoReflect()

			unpaged := newMessage(m.Output()).Message
			require.NoError(t, conn.Invoke(t.Context(), procedure(m), req.Interface(), unpaged))
			require.True(t, proto.Equal(whole.Interface(), unpaged), "a request without page_size gets all rows")

			req.Set(m.Input().Fields().ByName("page_size"), protoreflect.ValueOfInt32(2))
			joined := newMessage(m.Output()).Message
			nextToken := m.Output().Fields().ByName("next_page_token")

			for i := range 3 {
				page := newMessage(m.Output()).ProtoReflect()
				require.NoError(t, conn.Invoke(t.Context(), procedure(m), req.Interface(), page.Interface()))
				require.Equal(t, i < 2, page.Has(nextToken), "page %d", i)

				req.Set(m.Input().Fields().ByName("page_token"), page.Get(nextToken))
				page.Clear(nextToken)
				proto.Merge(joined, page.Interface())
			}
			require.True(t, proto.Equal(whole.Interface(), joined), "got %v", joined)
		})
	}
}

func TestOnlyFirstPageHasOtherLists(t *testing.T) {
	client := diagnosisv1.NewDiagnosisServiceClient(pagingConn{replyConn{response: &diagnosisv1.ListIdentitiesResponse{
		Identities: []*diagnosisv1.Identity{{Id: "a"}, {Id: "b"}}, Links: []*diagnosisv1.IdentityLink{{Id: "link"}},
	}}, wholeLists()})

	first, err := client.ListIdentities(t.Context(), &diagnosisv1.ListIdentitiesRequest{PageSize: 1})
	require.NoError(t, err)
	require.Len(t, first.GetLinks(), 1)

	second, err := client.ListIdentities(t.Context(), &diagnosisv1.ListIdentitiesRequest{PageToken: first.GetNextPageToken()})
	require.NoError(t, err)
	require.Equal(t, "b", second.GetIdentities()[0].GetId())
	require.Empty(t, second.GetLinks())

	_, err = client.ListIdentities(t.Context(), &diagnosisv1.ListIdentitiesRequest{PageSize: 1001})
	require.ErrorContains(t, err, "page_size: must be between 1 and 1000, got 1001")
}
