package system

import (
	"strings"
)

// probe describes how TestTenantIsolation exercises a method or route. $NAME expands to a variable
// of the tenant that owns the data; see tenantClient.vars.
type probe struct {
	kind probeKind
	// request is a JSON message for a method, or a query string for a route.
	request string
	// want is text in the owner's response. It defaults to the owner's marker.
	want string
}

type probeKind int

const (
	probeRead    probeKind = iota // returns data of the caller's tenant
	probeWatch                    // streams changes of the caller's tenant
	probeWrite                    // changes data of the caller's tenant
	probeCluster                  // requires cluster access
	probeStatic                   // has the same response for all tenants
)

const (
	byTrace     = `{"trace_id":"$TRACE"}`
	byRange     = `{"start_time":"$START","end_time":"$END"}`
	byDocument  = `{"name":"agent.collector"}`
	jaegerQuery = `{"query":{"service_name":"api","start_time_min":"$START","start_time_max":"$END","search_depth":2}}`
	markedSet   = `"policy_set":{"policies":[{"name":"$MARKER","always":{}}]}`
)

// methodProbes is keyed by service and method name.
var methodProbes = map[string]probe{
	"AgentService/ListAgents": {},

	"AlertService/ListAlerts": {},

	"AnomalyService/DeleteMetrics":   {kind: probeWrite, request: `{"tenant":"$TENANT"}`},
	"AnomalyService/GetAnomaly":      {request: `{"id":"$ANOMALY"}`},
	"AnomalyService/ListAnomalies":   {},
	"AnomalyService/LocalizeAnomaly": {request: `{"id":"$ANOMALY"}`, want: `"measure"`},
	"AnomalyService/ChartMetrics":    {request: `{"query":"queue_depth","start_time":"$START","end_time":"$END","step":"60s"}`},
	"AnomalyService/QueryMetrics":    {request: `{"name":"queue.depth","start_time":"$START","end_time":"$END"}`},
	"AnomalyService/QuerySeries":     {request: `{"name":"service.latency.p90","start_time":"$START","end_time":"$END"}`},

	"AssemblyService/CheckInstrumentation": {request: byRange},

	"AssemblyService/CompareTraces":     {request: `{"selected":{"status":"STATUS_FILTER_ERROR"},"baseline":{"status":"STATUS_FILTER_OK","start_time":"$START"},"max_traces":30}`},
	"AssemblyService/CompareTwoTraces":  {request: `{"trace_id":"$TRACE","other_trace_id":"$TRACE"}`},
	"AssemblyService/GetBottlenecks":    {request: `{"max_traces":5}`},
	"AssemblyService/GetControlFlow":    {request: byTrace},
	"AssemblyService/GetCriticalPath":   {request: byTrace},
	"AssemblyService/GetExecutionOrder": {request: byTrace},
	"AssemblyService/GetFlameGraph":     {request: byTrace},
	"AssemblyService/GetGraph":          {request: byRange},
	"AssemblyService/GetLedger":         {want: `"kept":"$SPANS"`},
	"AssemblyService/GetService":        {request: `{"service":"api","start_time":"$START","end_time":"$END"}`},
	"AssemblyService/GetTrace":          {request: byTrace},
	"AssemblyService/ListStatements":    {request: `{"dependency":"postgresql@db","traces":{"operation":"SELECT"}}`},
	"AssemblyService/ListCharges":       {request: byRange},
	"AssemblyService/ListClockOffsets":  {},
	"AssemblyService/ListControlFaults": {},
	"AssemblyService/ListEntities":      {request: byRange},
	"AssemblyService/ListServices":      {request: byRange},
	"AssemblyService/SearchTraces":      {},
	"AssemblyService/TailSpans":         {kind: probeWatch},
	"StoreService/AggregateTraces":      {request: `{"group_by":["service_id"]}`},
	"StoreService/DeleteTraces":         {kind: probeWrite, request: `{"tenant":"$TENANT"}`},

	"BackupService/CreateBackup":  {kind: probeCluster},
	"BackupService/RestoreBackup": {kind: probeCluster},

	"CallerService/GetCaller":     {want: `"tenant":"$TENANT"`},
	"ConfigService/GetConfig":     {kind: probeCluster},
	"DiskService/ListVolumes":     {kind: probeCluster},
	"MemoryService/ListProcesses": {kind: probeCluster},
	"NameService/ResolveName":     {request: `{"text":"front"}`, want: "$MARKER"},
	"LiveService/Watch":           {kind: probeWatch, want: "$INCIDENT"},

	"Health/Check":                          {kind: probeStatic, want: "SERVING"},
	"ServerReflection/ServerReflectionInfo": {kind: probeStatic, request: `{"list_services":"*"}`, want: "AssemblyService"},

	"DiagnosisService/AcknowledgeIncident":  {kind: probeWrite, request: `{"id":"$INCIDENT"}`},
	"DiagnosisService/CreateMute":           {kind: probeWrite, request: `{"service":"other","reason":"test","end_time":"$LATER"}`},
	"DiagnosisService/EndMute":              {kind: probeWrite, request: `{"id":"$MUTE"}`},
	"DiagnosisService/GetIncidentReport":    {request: `{"id":"$INCIDENT"}`},
	"DiagnosisService/Diff":                 {request: `{"start_time":"$FAULT","end_time":"$END"}`},
	"DiagnosisService/GetPrompt":            {request: `{"incident_id":"$INCIDENT"}`},
	"DiagnosisService/RequestSecondOpinion": {kind: probeWrite, request: `{"id":"$INCIDENT"}`},
	"DiagnosisService/ListIdentities":       {request: `{"end_time":"$END"}`},
	"DiagnosisService/CreateIdentityLink":   {kind: probeWrite, request: `{"link":{"kind":"IDENTITY_LINK_KIND_ALIAS","from":"first","to":"second"}}`},
	"DiagnosisService/DeleteFeedback":       {kind: probeWrite, request: `{"id":"$INCIDENT"}`},
	"DiagnosisService/DeleteIdentityLink":   {kind: probeWrite, request: `{"id":"7d4ce5421bfc70fa"}`}, // the alias from "old"
	"DiagnosisService/ListMutes":            {},
	"DiagnosisService/GetRules":             {},
	"DiagnosisService/PreviewRules":         {request: `{"rules":[{"team":"test"}]}`, want: "$INCIDENT"},
	"DiagnosisService/UpdateRules":          {kind: probeWrite, request: `{"rules":[{"service":"another","team":"$MARKER"}],"etag":"$ETAG_rules"}`},
	"DiagnosisService/Diagnose":             {request: `{"start_time":"$FAULT","end_time":"$END"}`},
	"DiagnosisService/GetIncident":          {request: `{"id":"$INCIDENT"}`},
	"DiagnosisService/ListChanges":          {},
	"DiagnosisService/ListIncidents":        {},
	"DiagnosisService/ListMetricMeanings":   {},
	"DiagnosisService/ListServiceStates":    {},
	"DiagnosisService/ReportChange":         {kind: probeWrite, request: `{"service":"api","kind":"CHANGE_KIND_DEPLOY"}`},
	"DiagnosisService/ResolveIncident":      {kind: probeWrite, request: `{"id":"$INCIDENT"}`},
	"DiagnosisService/AddNote":              {kind: probeWrite, request: `{"id":"$INCIDENT","comment":"test"}`},
	"DiagnosisService/SetDisposition":       {kind: probeWrite, request: `{"id":"$INCIDENT"}`},
	"DiagnosisService/SubmitFeedback":       {kind: probeWrite, request: `{"id":"$INCIDENT"}`},

	"DocumentService/DeleteDocument":       {kind: probeWrite, request: `{"name":"agent.delete","etag":"$ETAG_delete"}`},
	"DocumentService/DiffDocument":         {request: byDocument},
	"DocumentService/GetDocument":          {request: byDocument},
	"DocumentService/ListDocumentVersions": {request: byDocument},
	"DocumentService/ListDocuments":        {},
	"DocumentService/RollbackDocument":     {kind: probeWrite, request: `{"name":"agent.rollback","version":1,"etag":"$ETAG_rollback"}`},
	"DocumentService/UpdateDocument":       {kind: probeWrite, request: `{"name":"agent.collector","content":"a: b","etag":"$ETAG_collector"}`},
	"DocumentService/WatchDocuments":       {kind: probeWatch},
	"LeaseService/ListLeases":              {kind: probeCluster},

	"EvidenceService/ExportEvidence": {request: byRange},

	"IngestionService/GetDataFlow":        {},
	"IngestionService/GetLedger":          {want: `"accepted":"$SPANS"`},
	"IngestionService/ListDestinations":   {kind: probeCluster},
	"IngestionService/ListFaults":         {},
	"IngestionService/ListQuality":        {},
	"IngestionService/ListRuntimeConfigs": {kind: probeCluster},
	"IngestionService/ListSenders":        {},
	"IngestionService/ListTenants":        {want: `"name":"$TENANT"`},

	"LogsService/AggregateLogs":  {request: `{"group_by":["tenant","resource.host.name"]}`},
	"LogsService/DeleteLogs":     {kind: probeWrite, request: `{"tenant":"$TENANT"}`},
	"LogsService/GetTraceLogs":   {request: byTrace},
	"LogsService/GetLog":         {request: `{"id":"$LOG"}`},
	"LogsService/ListSequences":  {request: `{"min_support":1}`},
	"LogsService/ListParameters": {request: `{"template_id":"$TEMPLATE"}`},
	"LogsService/ListTemplates":  {},
	"LogsService/TailLogs":       {kind: probeWatch},
	"LogsService/SearchLogs":     {request: byTrace},

	"QueryService/FindTraceSummaries": {request: jaegerQuery},
	"QueryService/FindTraces":         {request: jaegerQuery},
	"QueryService/GetDependencies":    {request: byRange},
	"QueryService/GetOperations":      {request: `{"service":"api"}`},
	"QueryService/GetServices":        {},
	"QueryService/GetTrace":           {request: byTrace},

	"NotificationService/ListReceivers": {want: `"lastSuccessTime":"`},
	"NotificationService/TestReceivers": {kind: probeWrite},

	"RemediationService/ApproveRemediation": {kind: probeWrite, request: `{"id":"$PLAN","plan_hash":"$PLAN_HASH","approver":"ann"}`},
	"RemediationService/GetRemediation":     {request: `{"id":"$PLAN"}`},
	"RemediationService/GetStopSwitch":      {kind: probeStatic},
	"RemediationService/ListAuditEntries":   {},
	"RemediationService/ListPlaybooks":      {want: `"playbooks"`},
	"RemediationService/ListRemediations":   {},
	"RemediationService/RejectRemediation":  {kind: probeWrite, request: `{"id":"$PLAN","approver":"ann","reason":"no"}`},
	"RemediationService/UpdateStopSwitch":   {kind: probeCluster},

	"SamplingService/GetCluster":      {kind: probeCluster},
	"SamplingService/GetDecision":     {request: byTrace},
	"SamplingService/GetPolicySet":    {},
	"SamplingService/GetShadow":       {},
	"SamplingService/UpdatePolicySet": {kind: probeWrite, request: `{"policy_set":{"policies":[{"name":"new","always":{}}]},"etag":"$ETAG_policies"}`},
	"SamplingService/UpdateShadow":    {kind: probeWrite, request: `{"policy_set":{"policies":[{"name":"new","always":{}}]}}`},
	"SamplingService/UpdateVoters":    {kind: probeCluster},
	"SamplingService/WatchDecisions":  {kind: probeWatch},
}

const (
	jaegerSearch   = "service=api&limit=2"
	jaegerV3Search = "query.serviceName=api&query.startTimeMin=$START&query.startTimeMax=$END&query.searchDepth=2"
	jaegerMetrics  = "service=api&groupByOperation=true&quantile=0.5&step=60000"
	promRange      = "start=$START&end=$END"
)

// routeProbes is keyed by the path of a pattern and applies to each of its HTTP methods.
var routeProbes = map[string]probe{
	"/":             {kind: probeStatic},
	"/api/":         {kind: probeStatic}, // methodProbes covers the paths below it
	"/healthz":      {kind: probeStatic},
	"/mcp":          {kind: probeStatic}, // toolArguments covers its tools
	"/metrics":      {kind: probeCluster},
	"/openapi.json": {kind: probeStatic},
	"/readyz":       {kind: probeStatic},

	"/api/v1/alerts": {kind: probeWrite}, // seedAlert covers the send role

	"/api/traces":                               {request: jaegerSearch},
	"/jaeger/":                                  {kind: probeStatic},
	"/jaeger/api/dependencies":                  {},
	"/jaeger/api/metrics/calls":                 {request: jaegerMetrics},
	"/jaeger/api/metrics/errors":                {request: jaegerMetrics},
	"/jaeger/api/metrics/latencies":             {request: jaegerMetrics},
	"/jaeger/api/metrics/minstep":               {kind: probeStatic},
	"/jaeger/api/operations":                    {request: "service=api"},
	"/jaeger/api/services":                      {},
	"/jaeger/api/services/{service}/operations": {},
	"/jaeger/api/traces":                        {request: jaegerSearch},
	"/jaeger/api/traces/{id}":                   {},
	"/jaeger/api/transform":                     {kind: probeStatic},
	"/jaeger/api/v3/dependencies":               {request: "startTime=$START&endTime=$END"},
	"/jaeger/api/v3/operations":                 {request: "service=api"},
	"/jaeger/api/v3/services":                   {},
	"/jaeger/api/v3/trace-summaries":            {request: jaegerV3Search},
	"/jaeger/api/v3/traces":                     {request: jaegerV3Search},
	"/jaeger/api/v3/traces/{id}":                {},

	"/prometheus/":                           {kind: probeStatic},
	"/prometheus/api/v1/alerts":              {kind: probeStatic},
	"/prometheus/api/v1/format_query":        {kind: probeStatic, request: "query=up"},
	"/prometheus/api/v1/label/{name}/values": {},
	"/prometheus/api/v1/labels":              {},
	"/prometheus/api/v1/metadata":            {},
	"/prometheus/api/v1/query":               {request: "query=queue_depth&time=$END"},
	"/prometheus/api/v1/query_exemplars":     {request: `query={__name__=~".%2B"}&` + promRange},
	"/prometheus/api/v1/query_range":         {request: "query=queue_depth&step=60&" + promRange},
	"/prometheus/api/v1/rules":               {kind: probeStatic},
	"/prometheus/api/v1/series":              {request: `match[]={__name__=~".%2B"}&` + promRange},
	"/prometheus/api/v1/status/buildinfo":    {kind: probeStatic},

	"/tempo/":                            {kind: probeStatic},
	"/tempo/api/echo":                    {kind: probeStatic},
	"/tempo/api/search":                  {request: "q={}&limit=2"},
	"/tempo/api/search/tag/{rest...}":    {},
	"/tempo/api/search/tags":             {},
	"/tempo/api/status/buildinfo":        {kind: probeStatic},
	"/tempo/api/traces/{id}":             {},
	"/tempo/api/v2/search/tag/{rest...}": {},
	"/tempo/api/v2/search/tags":          {},
	"/tempo/api/v2/traces/{id}":          {},
}

// wildcards fills the patterns of routeProbes.
var wildcards = strings.NewReplacer("{id}", "$TRACE", "{service}", "api", "{name}", "__name__", "{rest...}", "name/values")
