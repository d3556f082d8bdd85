# The values that the current version may serve differently from the release that wrote a fixture. Any other
# difference fails the test. Do not add an entry for a loss; add a migration.
#
#   reason    Why the difference is no loss.
#   fixtures  The fixtures that the entry applies to. The default is all.
#   paths     Regular expressions for the end of "TENANT TARGET .field.list[].field".
#   grows     The list may have more elements, in any order.
#   values    Another value that each listed value may have.
#
# An entry without grows and values exempts the whole value.

- reason: The open incident and the alert are analyzed again.
  paths: ['/incidents/\S+ \.incident\.updateTime', '\.alerts\[\]\.(analysisTime|difference)']
- reason: The open incident is analyzed again, and the verification of the approved plan continues.
  fixtures: &numbered ["4", "5", "6", "7", "8", "9", "10", "11", 4-clickhouse, 5-clickhouse, 9-clickhouse, 10-clickhouse, 11-clickhouse]
  paths:
    - '\.incident\.(impact|anomalies)'
    - '^default \S+ \.remediation\.(updateTime|reason|verification\.signals)'
    - '^default /api/v1/audit \.last(Hash|Sequence)'
- reason: The verification of the approved plan ends without traffic.
  fixtures: *numbered
  paths: ['\.remediation\.state']
  values: {REMEDIATION_STATE_VERIFYING: REMEDIATION_STATE_INCONCLUSIVE}
- reason: Services, events and audit entries are added after the start.
  paths: ['\.incident\.(services|serviceIds|timeline)', ' \.audit', '/audit \.entries']
  grows: true
- reason: These lists have no defined order.
  paths: [' \.streams', 'query=traces_\S+ \.data\.result']
  grows: true
- reason: The API no longer has these fields, which were never set.
  paths: ['\.stats\.(duplicates|late)']
- reason: A page token is opaque, and is not stored.
  paths: ['\.nextPageToken']
- reason: This is the size of preallocated files, which depends on the limit of a request.
  paths: ['\.signals\[\]\.walBytes']
- reason: The etag is a hash of all fields of a rule, and format 9 has more fields.
  fixtures: ["6", "7", "8"]
  paths: ['/rules \.etag']

- reason: This endpoint lists the streams that the detectors track, and their state is not migrated. The PromQL targets compare the points.
  fixtures: ["4", 4-clickhouse]
  paths: ['/api/v1/metrics\S* ']

- reason: The API has renamed these fields.
  fixtures: [unmarked]
  paths: ['\.leftOutSpanCount', '\.clocks\[\]\.standing']
- reason: The IDs of log records include the tenant.
  fixtures: [unmarked]
  paths: ['\.logs\[\]\.id']
- reason: These traces and records were still in the WAL, so each version processes them when it starts.
  fixtures: [unmarked]
  paths: ['service=batch-\S+ \.traces\[\]\.settleTime', '0001 \.summary\.settleTime', 'service=late-\S+ \.logs\[\]\.templateId']
- reason: The ledgers counted all tenants together. The items in the WAL now count for their own tenants.
  fixtures: [unmarked]
  paths: ['/api/v1/ledger \.(kept|received|tracesKept)', '/ingestion/ledger \.signals\[\]\.(accepted|done)']
- reason: The shadow policies belong to the default tenant, and their evaluation starts again.
  fixtures: [unmarked]
  paths: ['^acme \S+ \.policySet\.(epoch|etag|trial)', '^default \S+/policies \.policySet\.trial', '/sampling/trial \.counts']
- reason: The migration resolves open incidents.
  fixtures: [unmarked]
  paths: ['\.incident(s\[\])?\.state']
  values: {INCIDENT_STATE_OPEN: INCIDENT_STATE_RESOLVED}
- reason: Incidents get their importance when the service starts.
  fixtures: [unmarked]
  paths: ['\.incidents\[\]\.updateTime']
- reason: The plan was not verified.
  fixtures: [unmarked]
  paths: ['\.remediation(s\[\])?\.state']
  values: {REMEDIATION_STATE_SUCCEEDED: REMEDIATION_STATE_COMPLETED}
- reason: The new hashes also cover the tenant and the plan. audit-before-migration.log has the old ones.
  fixtures: [unmarked]
  paths: ['\.audit\[\]\.hash']
- reason: The spans in the WAL may open anomalies and incidents.
  fixtures: [unmarked]
  paths: [' \.incidents', ' \.anomalies', ' \.remediations']
  grows: true
- reason: The current version computes this gauge at query time for the spans that it replays from the WAL.
  fixtures: [unmarked]
  paths: ['query=triflow_service_latency\S+ \.data\.result\[\]\.value']
