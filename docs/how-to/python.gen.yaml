# Generates a Python client with type stubs. See ../reference/api.md.
version: v2
inputs:
  - directory: .
    paths: [proto/triflow, proto/third_party/google/rpc]
    # The internal services and methods, which the gateway does not serve to clients.
    exclude_types:
      - triflow.anomaly.v1.AnomalyService.ReportAnomalies
      - triflow.anomaly.v1.AnomalyService.ReportBacklog
      - triflow.anomaly.v1.AnomalyService.ReportProgress
      - triflow.anomaly.v1.SeriesService
      - triflow.assembly.v1.AssemblyService.ListNames
      - triflow.assembly.v1.AssemblyService.ListQuality
      - triflow.assembly.v1.PeerService
      - triflow.diagnosis.v1.AlertService.ReceiveAlerts
      - triflow.diagnosis.v1.DiagnosisService.CheckRecovery
      - triflow.diagnosis.v1.DiagnosisService.ListTenants
      - triflow.diagnosis.v1.DiagnosisService.ReportAction
      - triflow.diagnosis.v1.DiagnosisService.ReportOutcome
      - triflow.diagnosis.v1.EvidenceService.DeleteEvidence
      - triflow.diagnosis.v1.EvidenceService.ExportTables
      - triflow.diagnosis.v1.EvidenceService.RestoreTables
      - triflow.evidence.v1.AlertEvidenceService
      - triflow.evidence.v1.LogEvidenceService
      - triflow.evidence.v1.SeriesEvidenceService
      - triflow.evidence.v1.TraceEvidenceService
      - triflow.gateway.v1.CallerService
      - triflow.gateway.v1.FeedService
      - triflow.handoff.v1.HandoffService
      - triflow.handoff.v1.PartitionService
      - triflow.ingestion.v1.AttestationService
      - triflow.ingestion.v1.IngestionService.DeleteSamples
      - triflow.logs.v1.LogsService.GetLedger
      - triflow.remediation.v1.NotificationService.PurgeNotifications
      - triflow.sampling.v1.DocumentService.ExportDocuments
      - triflow.sampling.v1.LeaseService.AcquireLease
      - triflow.sampling.v1.LeaseService.ReleaseLease
      - triflow.sampling.v1.SamplingService.BatchGetDecisions
      - triflow.sampling.v1.SamplingService.Decide
      - triflow.sampling.v1.SamplingService.ReportTraffic
plugins:
  - protoc_builtin: python
    out: clients/python
    include_imports: true
  - protoc_builtin: pyi
    out: clients/python
    include_imports: true
  - local: grpc_python_plugin
    out: clients/python
