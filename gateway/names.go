package gateway

import (
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/gateway/internal/naming"
	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// resolveTimeout exceeds the time that reading the names may take.
const resolveTimeout = 5 * time.Second

// newNames returns the names of all tenants, and an in-process connection to NameService.
func newNames(deps Deps) (*naming.Directories, grpc.ClientConnInterface) {
	assembly := assemblyv1.NewAssemblyServiceClient(deps.Conn(assemblyv1.AssemblyService_ServiceDesc.ServiceName))
	diagnosis := diagnosisv1.NewDiagnosisServiceClient(deps.Conn(diagnosisv1.DiagnosisService_ServiceDesc.ServiceName))
	directories := naming.NewDirectories(assembly, diagnosis, time.Now)

	local := rpc.NewLocal(deps.Interceptors, resolveTimeout)
	gatewayv1.RegisterNameServiceServer(local, naming.Server{Directories: directories})

	return directories, local.Conn()
}
