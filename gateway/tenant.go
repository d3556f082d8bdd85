package gateway

import (
	"fmt"
	"net/http"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

var errClusterAccess = rpc.Error(codes.PermissionDenied, rpc.ReasonClusterAccessRequired, `cluster-wide state is restricted to operators of the tenant "default"`)

// requestedTenant returns the tenant that the given headers name, or "". Conflicting values are
// rejected, so that a client cannot override a header that a proxy adds.
func requestedTenant(h http.Header, names []string) (requested string, err error) {
	for _, name := range names {
		for _, value := range h.Values(name) {
			if value == "" || value == requested {
				continue
			}
			if requested != "" {
				return "", rpc.InvalidArgument(name, "a request must name at most one tenant")
			}
			if err := tenant.Validate(value); err != nil {
				return "", rpc.InvalidArgument(name, err.Error())
			}

			requested = value
		}
	}
	return requested, nil
}

// isClusterWide reports whether a call accesses state that all tenants share.
func isClusterWide(method, callerTenant string, request any) bool {
	switch method {
	case gatewayv1.ConfigService_GetConfig_FullMethodName,
		gatewayv1.DiskService_ListVolumes_FullMethodName,
		gatewayv1.MemoryService_ListProcesses_FullMethodName,
		ingestionv1.IngestionService_ListDestinations_FullMethodName,
		ingestionv1.IngestionService_ListRuntimeConfigs_FullMethodName,
		remediationv1.BackupService_CreateBackup_FullMethodName,
		remediationv1.BackupService_RestoreBackup_FullMethodName,
		remediationv1.RemediationService_UpdateStopSwitch_FullMethodName,
		samplingv1.LeaseService_ListLeases_FullMethodName,
		samplingv1.SamplingService_GetCluster_FullMethodName,
		samplingv1.SamplingService_UpdateVoters_FullMethodName:
		return true
	case samplingv1.DocumentService_ListDocuments_FullMethodName, samplingv1.DocumentService_WatchDocuments_FullMethodName:
		return false // the backend omits cluster-wide documents
	}
	if strings.HasPrefix(method, "/"+samplingv1.DocumentService_ServiceDesc.ServiceName+"/") {
		return tenant.IsClusterDocument(callerTenant, requestField(request, "name").String())
	}
	return requestField(request, "all_tenants").IsValid()
}

// checkTenantField rejects a request whose tenant field names a tenant other than the caller's.
func checkTenantField(callerTenant string, request any) error {
	if v := requestField(request, "tenant"); v.IsValid() && v.String() != callerTenant {
		message := fmt.Sprintf("tenant must be %q, the tenant of the request's token or %s header", callerTenant, tenant.Header)
		return rpc.Error(codes.PermissionDenied, rpc.ReasonTenantMismatch, message)
	}
	return nil
}

// requestField returns a top-level field of a request, or an invalid value if it is not set.
func requestField(request any, name protoreflect.Name) protoreflect.Value {
	if message, ok := request.(proto.Message); ok {
		m := message.ProtoReflect()
		if f := m.Descriptor().Fields().ByName(name); f != nil && m.Has(f) {
			return m.Get(f)
		}
	}
	return protoreflect.Value{}
}
