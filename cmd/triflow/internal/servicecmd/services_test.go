package servicecmd

import (
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/cmd/triflow/internal/clitest"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestMissingStatisticsDifferFromNoRequests(t *testing.T) {
	require.Equal(t, []string{"web", "-", "-", "-", "-", "-", "-"}, redCells(nil, "web"))
	require.Equal(t, []string{"web", "0", "0.00/s", "0.0 %", "-", "-", "-"}, redCells(new(assemblyv1.Red), "web"))
}

func TestTablesHaveNamesAndJSONHasIDs(t *testing.T) {
	const library, search = "library,environment=prod", "search,namespace=shop,environment=prod"

	type commands struct {
		Services Services `cmd:""`
		Graph    Graph    `cmd:""`
	}

	server := clitest.Serve(t, func(request proto.Message) connect.AnyResponse {
		switch request.(type) {
		case *assemblyv1.ListServicesRequest:
			return connect.NewResponse(&assemblyv1.ListServicesResponse{Services: []*assemblyv1.Service{{Id: library}, {Id: search}}})
		case *assemblyv1.GetGraphRequest:
			return connect.NewResponse(&assemblyv1.GetGraphResponse{Edges: []*assemblyv1.Edge{{ClientId: library, ServerId: search}}})
		default:
			return connect.NewResponse(new(diagnosisv1.ListServiceStatesResponse))
		}
	})

	for _, command := range []string{"services", "graph"} {
		code, stdout, stderr := clitest.Run[commands](command, "--server", server)
		require.Zero(t, code, stderr)
		require.Regexp(t, `(?s)\nlibrary \(prod\) .*search \(shop, prod\) `, stdout)

		_, stdout, _ = clitest.Run[commands](command, "--server", server, "-o", "json")
		require.Contains(t, stdout, search)
	}
}
