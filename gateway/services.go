package gateway

import (
	"context"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/reflect/protoreflect"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// service is a gRPC service exposed by the gateway.
type service struct {
	name       string
	descriptor protoreflect.ServiceDescriptor
	rest       func(context.Context, *runtime.ServeMux, grpc.ClientConnInterface) error
}

func services() []service {
	return []service{
		newService(ingestionv1.File_triflow_ingestion_v1_ingestion_proto, "IngestionService", ingestionv1.RegisterIngestionServiceHandlerClient, ingestionv1.NewIngestionServiceClient),
		newService(samplingv1.File_triflow_sampling_v1_sampling_proto, "SamplingService", samplingv1.RegisterSamplingServiceHandlerClient, samplingv1.NewSamplingServiceClient),
		newService(samplingv1.File_triflow_sampling_v1_document_proto, "DocumentService", samplingv1.RegisterDocumentServiceHandlerClient, samplingv1.NewDocumentServiceClient),
		newService(samplingv1.File_triflow_sampling_v1_document_proto, "LeaseService", samplingv1.RegisterLeaseServiceHandlerClient, samplingv1.NewLeaseServiceClient),
		newService(samplingv1.File_triflow_sampling_v1_agent_proto, "AgentService", samplingv1.RegisterAgentServiceHandlerClient, samplingv1.NewAgentServiceClient),
		newService(assemblyv1.File_triflow_assembly_v1_assembly_proto, "AssemblyService", assemblyv1.RegisterAssemblyServiceHandlerClient, assemblyv1.NewAssemblyServiceClient),
		newService(assemblyv1.File_triflow_assembly_v1_store_proto, "StoreService", assemblyv1.RegisterStoreServiceHandlerClient, assemblyv1.NewStoreServiceClient),
		newService(logsv1.File_triflow_logs_v1_logs_proto, "LogsService", logsv1.RegisterLogsServiceHandlerClient, logsv1.NewLogsServiceClient),
		newService(anomalyv1.File_triflow_anomaly_v1_anomaly_proto, "AnomalyService", anomalyv1.RegisterAnomalyServiceHandlerClient, anomalyv1.NewAnomalyServiceClient),
		newService(diagnosisv1.File_triflow_diagnosis_v1_diagnosis_proto, "DiagnosisService", diagnosisv1.RegisterDiagnosisServiceHandlerClient, diagnosisv1.NewDiagnosisServiceClient),
		newService(diagnosisv1.File_triflow_diagnosis_v1_evidence_proto, "EvidenceService", diagnosisv1.RegisterEvidenceServiceHandlerClient, diagnosisv1.NewEvidenceServiceClient),
		newService(diagnosisv1.File_triflow_diagnosis_v1_alert_proto, "AlertService", diagnosisv1.RegisterAlertServiceHandlerClient, diagnosisv1.NewAlertServiceClient),
		newService(remediationv1.File_triflow_remediation_v1_remediation_proto, "RemediationService", remediationv1.RegisterRemediationServiceHandlerClient, remediationv1.NewRemediationServiceClient),
		newService(remediationv1.File_triflow_remediation_v1_notification_proto, "NotificationService", remediationv1.RegisterNotificationServiceHandlerClient, remediationv1.NewNotificationServiceClient),
		newService(remediationv1.File_triflow_remediation_v1_backup_proto, "BackupService", remediationv1.RegisterBackupServiceHandlerClient, remediationv1.NewBackupServiceClient),
		newService(gatewayv1.File_triflow_gateway_v1_gateway_proto, "ConfigService", gatewayv1.RegisterConfigServiceHandlerClient, gatewayv1.NewConfigServiceClient),
		newService(gatewayv1.File_triflow_gateway_v1_disk_proto, "DiskService", gatewayv1.RegisterDiskServiceHandlerClient, gatewayv1.NewDiskServiceClient),
		newService(gatewayv1.File_triflow_gateway_v1_memory_proto, "MemoryService", gatewayv1.RegisterMemoryServiceHandlerClient, gatewayv1.NewMemoryServiceClient),
		newService(gatewayv1.File_triflow_gateway_v1_names_proto, "NameService", gatewayv1.RegisterNameServiceHandlerClient, gatewayv1.NewNameServiceClient),
		newService(gatewayv1.File_triflow_gateway_v1_gateway_proto, "LiveService", gatewayv1.RegisterLiveServiceHandlerClient, gatewayv1.NewLiveServiceClient),
	}
}

// newService pairs a service descriptor with its generated REST handlers.
func newService[C any](file protoreflect.FileDescriptor, name protoreflect.Name,
	register func(context.Context, *runtime.ServeMux, C) error, client func(grpc.ClientConnInterface) C,
) service {
	d := file.Services().ByName(name)
	return service{
		name: string(d.FullName()), descriptor: d,
		rest: func(ctx context.Context, mux *runtime.ServeMux, conn grpc.ClientConnInterface) error {
			return register(ctx, mux, client(conn))
		},
	}
}
