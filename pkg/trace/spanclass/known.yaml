# The names and phrases that classification recognizes. All except exportServices, responseFlags and span names are in lower case.
# A text block is a set of names that are separated by whitespace. Phrases are in lists.

# The first product of User-Agent headers.
probeProducts: >
  kube-probe elb-healthchecker amazon-route53-health-check-service googlehc consul
  googlestackdrivermonitoring-uptimechecks(https: healthcheck readyforrequest alwayson blackbox blackbox-exporter
  prometheus vm_promscrape vmagent grafanaagent uptime-kuma gatus pingdom.com_bot_version_1.4_(http: datadog check_http
# Probes whose User-Agent header begins with Mozilla.
browserLikeProbes: [uptimerobot, pingdom, statuscake, cloudflare-healthchecks, cloudflare-traffic-manager]
# probePaths must match a whole path, and probePathEndings its last segment.
probePaths: >
  health ready live alive startup ping up metrics api/health api/v1/health v1/health -/healthy -/ready
  health/live health/ready health/startup healthz/live healthz/ready actuator/health actuator/prometheus _ah/health
  q/health q/health/live q/health/ready q/health/started q/metrics stats/prometheus
probePathEndings: >
  healthz livez readyz startupz healthcheck health-check health_check _health readiness liveness

# The endings of the URL paths, the prefixes of the gRPC services, and the default ports to which the
# exporters of OTLP, Zipkin and Jaeger send.
exportPaths: [/v1/traces, /v1/metrics, /v1/logs, /v1development/profiles, /api/v2/spans, /api/v1/spans, /api/traces]
exportServices: [opentelemetry.proto.collector., jaeger.api_v2.CollectorService]
exportPorts: [4317, 4318, 9411, 14250, 14268]

# The names of server spans without a route: a method, or the constant name of Envoy, Kong and early Traefik 3.
# Spring Cloud Gateway 5.0.5 has the method in lower case.
httpMethods: [GET, POST, PUT, PATCH, DELETE, HEAD, OPTIONS, QUERY]
proxySpanNames: [ingress, kong, EntryPoint, http get, http post, http put, http patch, http delete, http head, http options]

# Commands with which Redis clients negotiate optional features, and the answers of servers that lack them.
handshakeCommands: >
  client hello
unsupportedPhrases: [unknown command, unknown subcommand]

# Commands of Redis, PostgreSQL, SQL Server and the monitor of MongoDB drivers.
blockingCommands: >
  blpop brpop brpoplpush blmove blmpop bzpopmin bzpopmax bzmpop subscribe psubscribe ssubscribe
  listen waitfor hello ismaster
streamReadCommands: >
  xread xreadgroup
# Methods of SQS, SWF, Step Functions, Temporal, Cadence, Zeebe and Pub/Sub.
pollMethods: >
  receivemessage receive_message pollforactivitytask pollfordecisiontask getactivitytask
  pollworkflowtaskqueue pollactivitytaskqueue pollnexustaskqueue activatejobs streamingpull
# Methods of etcd, Envoy's xDS and flagd.
streamMethods: >
  leasekeepalive streamaggregatedresources deltaaggregatedresources eventstream syncflags
streamWords: >
  watch subscribe poll polling longpoll longpolling long-poll long-polling listen
  listandwatch stream streaming event-stream tail websocket sse
# Query parameters of Kubernetes, etcd, Socket.IO and CouchDB.
blockingParameters: >
  watch=true watch=1 follow=true wait=true transport=polling transport=websocket
  feed=longpoll feed=continuous feed=eventsource
# Query parameters that have a duration, as in Consul and Nomad.
waitParameters: >
  wait waittimeseconds

# An error is a cancellation if its type or message has one of cancelPhrases and none of timeoutPhrases.
cancelPhrases: [
  canceled, cancelled, cancellation, aborterror, abort_err, operation was aborted, request aborted,
  clientabortexception, asyncrequestnotusableexception, clientdisconnect, client disconnected, due to user request]
timeoutPhrases: [timeout, timed out, deadline]

# The error of an internal span does not fail its request if its type or message has one of these phrases.
expectedPhrases: [
  # Missing data.
  not found, notfound, not_found, no such key, nosuchkey, cache miss, cachemiss, 'redis: nil', no rows in result,
  no documents in result,
  # Mistakes of the caller.
  unauthorized, unauthenticated, not authorized, not authenticated, forbidden, bad_user_input, userinputerror,
  badrequest, bad request, validationerror, validation failed, zoderror, invalid_argument, invalidargument,
  cannot query field, 'syntax error:',
  # Control flow of Next.js.
  next_redirect, next_http_error_fallback, bail out to client-side rendering, dynamic server usage]
# Code, hosts, configuration and schema objects. An error that reports one as not found is a server fault.
dependencyWords: [
  module, class, method, function, symbol, library, assembly, dll, entrypoint, command, executable, driver, bean,
  host, hostname, config, configuration, credentials, database, schema, table, relation, column, keyspace, index]
# The exceptions that resolvers throw to reject a request. Spans lack their extensions.code, so they are the
# caller's mistake unless they have one of serverFaultPhrases or timeoutPhrases.
rejectionTypes: [
  graphqlerror, graphqlexception, 'graphql::executionerror',
  # The subclasses of GraphQLError in Apollo Server.
  authenticationerror, forbiddenerror, userinputerror]
serverFaultPhrases: [
  internal server, internal_server, internal error, unexpected error, service unavailable, service_unavailable,
  bad gateway, downstream_service_error, econnrefused, econnreset, connection refused, connection reset, fetch failed,
  # A resolver returned a value that violates the schema.
  cannot return null, cannot represent, expected iterable, abstract type]
# Prefixes of the span names and attribute keys of GraphQL resolvers, the tools of agents, and Next.js.
# These frameworks put an error into the result and continue.
resultPrefixes: [graphql, gql., execute_tool, gen_ai.tool., ai.toolcall, tool.name, render route, next.span_type]
# The same for only the resolvers.
fieldPrefixes: [graphql.resolve, graphql.field., graphql.path, gql.resolver.]

# Span events of BullMQ and OpenFeature that decide whether an earlier exception ended a job.
jobFailureEvents: [job failed]
handledEvents: [job completed, feature_flag, feature_flag.evaluation]
# Exceptions that do not fail a job: a missing feature flag, and those with which BullMQ postpones a job.
handledExceptionPhrases: [
  flagnotfound, flag_not_found, flag not found, delayederror, waitingerror, waitingchildrenerror, 'bullmq:']

# Error codes of MySQL, SQL Server, Oracle and MongoDB. PostgreSQL answers 25P02 for the rest of a
# transaction after a violation.
constraintCodes: >
  1048 1062 1451 1452 3819 547 2601 2627 ora-00001 ora-01400 ora-02290 ora-02291 ora-02292 11000 25p02
constraintPhrases: [
  duplicate key, duplicate entry, unique constraint, key constraint, check constraint, null constraint, integrity constraint,
  current transaction is aborted]

# The names of the gRPC status codes from 0 on, without underscores.
grpcCodes: [
  ok, cancelled, unknown, invalidargument, deadlineexceeded, notfound, alreadyexists, permissiondenied, resourceexhausted,
  failedprecondition, aborted, outofrange, unimplemented, internal, unavailable, dataloss, unauthenticated]
# For the codes that neither of these lists has, the span status decides.
grpcErrors:
  - 2 # UNKNOWN
  - 4 # DEADLINE_EXCEEDED
  - 12 # UNIMPLEMENTED
  - 13 # INTERNAL
  - 14 # UNAVAILABLE
  - 15 # DATA_LOSS
grpcCallerErrors:
  - 3 # INVALID_ARGUMENT
  - 5 # NOT_FOUND
  - 6 # ALREADY_EXISTS
  - 7 # PERMISSION_DENIED
  - 9 # FAILED_PRECONDITION
  - 10 # ABORTED
  - 11 # OUT_OF_RANGE
  - 16 # UNAUTHENTICATED

# The response flags of Envoy; see %RESPONSE_FLAGS% in its access log documentation. The first matching row applies.
#   failed        The request failed, whatever its status code is, unless it is an established stream.
#   rejected      The caller made a mistake.
#   unrouted      The call of a traced service failed. A request that starts a trace is rejected, because scanners send
#                 such requests too. Rejections page if they replace valid requests.
#   disconnected  The caller stopped waiting.
# Without an effect, the status code decides.
responseFlags:
  - {flag: UO, effect: failed, reason: upstream overflow}
  - {flag: UH, effect: failed, reason: no healthy upstream}
  - {flag: UF, effect: failed, reason: failed to connect to the upstream}
  - {flag: UC, effect: failed, reason: the upstream closed the connection}
  - {flag: UR, effect: failed, reason: the upstream reset the stream}
  - {flag: UT, effect: failed, reason: upstream timeout}
  - {flag: UPE, effect: failed, reason: invalid response of the upstream}
  - {flag: LR, effect: failed, reason: the proxy reset the stream}
  - {flag: NC, effect: failed, reason: unknown upstream cluster}
  - {flag: DF, effect: failed, reason: DNS resolution failed}
  - {flag: NFCF, effect: failed, reason: missing filter configuration}
  - {flag: RLSE, effect: failed, reason: the rate limit service failed}
  - {flag: OM, effect: failed, reason: the proxy is overloaded}
  - {flag: DO, effect: failed, reason: dropped to reduce load}
  - {flag: FI, effect: failed, reason: injected fault}
  - {flag: NR, effect: unrouted, reason: no route}
  - {flag: DPE, effect: rejected, reason: malformed request}
  - {flag: IH, effect: rejected, reason: invalid request header}
  - {flag: DC, effect: disconnected, reason: the client disconnected}
  - {flag: DR, effect: disconnected, reason: the client reset the stream}
  - {flag: URX, reason: retry limit reached}
  - {flag: RL, reason: rate limited}
  - {flag: UAEX, reason: denied by the authorization service}
  - {flag: SI, reason: stream idle timeout}

# Former and informal values of db.system.name and messaging.system, and those of version 1.33 of the
# conventions.
systemNames:
  adabas: softwareag.adabas
  amazonsns: aws.sns
  amazonsqs: aws_sqs
  aws.sqs: aws_sqs
  aws_sns: aws.sns
  azure_eventgrid: eventgrid
  azure_eventhubs: eventhubs
  azure_servicebus: servicebus
  cache: intersystems.cache
  cosmosdb: azure.cosmosdb
  db2: ibm.db2
  dynamodb: aws.dynamodb
  firebird: firebirdsql
  h2: h2database
  hanadb: sap.hana
  informix: ibm.informix
  ingres: actian.ingres
  intersystems_cache: intersystems.cache
  maxdb: sap.maxdb
  mongo: mongodb
  mssql: microsoft.sql_server
  mysql2: mysql
  netezza: ibm.netezza
  oracle: oracle.db
  pgsql: postgresql
  postgres: postgresql
  pubsub: gcp_pubsub
  redshift: aws.redshift
  spanner: gcp.spanner
  sqlite3: sqlite
  sqlserver: microsoft.sql_server
  sqs: aws_sqs
defaultPorts:
  aws.redshift: 5439
  cassandra: 9042
  clickhouse: 8123
  cockroachdb: 26257
  couchdb: 5984
  elasticsearch: 9200
  firebirdsql: 3050
  ibm.db2: 50000
  kafka: 9092
  mariadb: 3306
  memcached: 11211
  microsoft.sql_server: 1433
  mongodb: 27017
  mysql: 3306
  nats: 4222
  neo4j: 7687
  opensearch: 9200
  oracle.db: 1521
  postgresql: 5432
  rabbitmq: 5672
  redis: 6379
  valkey: 6379

# Temporal's TypeScript SDK gives all spans the kind internal, and the span that starts an activity lasts until its result.
# Such a job behaves like a nested function call. See test/upstream/temporal-typescript-internal-spans.sh.
jobPrefixes: ['runworkflow:', 'runactivity:']
jobStartPrefixes: ['startworkflow:', 'startchildworkflow:', 'signalwithstartworkflow:', 'startactivity:']

# The statements of these systems are commands with keys, which cannot be told from the data of users.
keyValueSystems: [redis, valkey, memcached, etcd]
