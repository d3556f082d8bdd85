package schema

func scalar(name string, k Kind) Field  { return Field{Name: name, Kind: k} }
func scalars(name string, k Kind) Field { return Field{Name: name, Kind: k, Repeated: true} }

func object(name string, id MessageID) Field {
	return Field{Name: name, Kind: KindMessage, Message: id}
}

func objects(name string, id MessageID) Field {
	return Field{Name: name, Kind: KindMessage, Message: id, Repeated: true}
}

func enum(name string, names ...string) Field { return Field{Name: name, Kind: KindEnum, Enum: names} }

func idField(name string, size uint8, f IDType) Field {
	return Field{Name: name, Kind: KindID, Size: size, IDType: f}
}

func optional(f Field) Field {
	f.ZeroOK = true
	return f
}

func temporality() Field {
	return enum("aggregation_temporality", "AGGREGATION_TEMPORALITY_UNSPECIFIED", "AGGREGATION_TEMPORALITY_DELTA",
		"AGGREGATION_TEMPORALITY_CUMULATIVE")
}

// MessageID is an index into Messages.
type MessageID uint8

// The OTLP message types.
const (
	NoMessage MessageID = iota
	TracesRequest
	ResourceSpans
	ScopeSpans
	Span
	SpanEvent
	SpanLink
	SpanStatus
	LogsRequest
	ResourceLogs
	ScopeLogs
	LogRecord
	MetricsRequest
	ResourceMetrics
	ScopeMetrics
	Metric
	Gauge
	Sum
	Histogram
	ExponentialHistogram
	Summary
	NumberPoint
	HistogramPoint
	ExponentialPoint
	ExponentialBuckets
	SummaryPoint
	Quantile
	Exemplar
	Resource
	EntityRef
	Scope
	KeyValue
	AnyValue
	ArrayValue
	KeyValueList
)

// Messages describes the stable part of OTLP 1.11. It is read-only. Tests compare it with the
// published descriptors.
var Messages = [...]Message{
	TracesRequest: {Role: RoleContainer, Fields: []Field{1: objects("resource_spans", ResourceSpans)}},
	ResourceSpans: {Role: RoleSource, Fields: []Field{
		1: object("resource", Resource),
		2: objects("scope_spans", ScopeSpans),
		3: scalar("schema_url", KindString),
	}},
	ScopeSpans: {Role: RoleContainer, Fields: []Field{
		1: object("scope", Scope),
		2: objects("spans", Span),
		3: scalar("schema_url", KindString),
	}},
	Span: {Role: RoleItem, Required: 1<<1 | 1<<2, Times: TimeFields{Start: 7, End: 8}, Fields: []Field{
		1: idField("trace_id", 16, TraceID),
		2: idField("span_id", 8, SpanID),
		3: scalar("trace_state", KindString),
		4: optional(idField("parent_span_id", 8, ParentID)),
		5: scalar("name", KindString),
		6: enum("kind", "SPAN_KIND_UNSPECIFIED", "SPAN_KIND_INTERNAL", "SPAN_KIND_SERVER", "SPAN_KIND_CLIENT",
			"SPAN_KIND_PRODUCER", "SPAN_KIND_CONSUMER"),
		7:  scalar("start_time_unix_nano", KindFixed64),
		8:  scalar("end_time_unix_nano", KindFixed64),
		9:  objects("attributes", KeyValue),
		10: scalar("dropped_attributes_count", KindUint32),
		11: objects("events", SpanEvent),
		12: scalar("dropped_events_count", KindUint32),
		13: objects("links", SpanLink),
		14: scalar("dropped_links_count", KindUint32),
		15: object("status", SpanStatus),
		16: scalar("flags", KindFixed32),
		17: scalar("type", KindString),
	}},
	SpanEvent: {Fields: []Field{
		1: scalar("time_unix_nano", KindFixed64),
		2: scalar("name", KindString),
		3: objects("attributes", KeyValue),
		4: scalar("dropped_attributes_count", KindUint32),
	}},
	// Link IDs are unchecked here, because an invalid link is removed without rejecting its span.
	SpanLink: {Fields: []Field{
		1: scalar("trace_id", KindID),
		2: scalar("span_id", KindID),
		3: scalar("trace_state", KindString),
		4: objects("attributes", KeyValue),
		5: scalar("dropped_attributes_count", KindUint32),
		6: scalar("flags", KindFixed32),
	}},
	SpanStatus: {Fields: []Field{
		2: scalar("message", KindString),
		3: enum("code", "STATUS_CODE_UNSET", "STATUS_CODE_OK", "STATUS_CODE_ERROR"),
	}},

	LogsRequest: {Role: RoleContainer, Fields: []Field{1: objects("resource_logs", ResourceLogs)}},
	ResourceLogs: {Role: RoleSource, Fields: []Field{
		1: object("resource", Resource),
		2: objects("scope_logs", ScopeLogs),
		3: scalar("schema_url", KindString),
	}},
	ScopeLogs: {Role: RoleContainer, Fields: []Field{
		1: object("scope", Scope),
		2: objects("log_records", LogRecord),
		3: scalar("schema_url", KindString),
	}},
	LogRecord: {Role: RoleItem, Times: TimeFields{End: 1, Fallback: 11}, Fields: []Field{
		1: scalar("time_unix_nano", KindFixed64),
		2: enum("severity_number", "SEVERITY_NUMBER_UNSPECIFIED",
			"SEVERITY_NUMBER_TRACE", "SEVERITY_NUMBER_TRACE2", "SEVERITY_NUMBER_TRACE3", "SEVERITY_NUMBER_TRACE4",
			"SEVERITY_NUMBER_DEBUG", "SEVERITY_NUMBER_DEBUG2", "SEVERITY_NUMBER_DEBUG3", "SEVERITY_NUMBER_DEBUG4",
			"SEVERITY_NUMBER_INFO", "SEVERITY_NUMBER_INFO2", "SEVERITY_NUMBER_INFO3", "SEVERITY_NUMBER_INFO4",
			"SEVERITY_NUMBER_WARN", "SEVERITY_NUMBER_WARN2", "SEVERITY_NUMBER_WARN3", "SEVERITY_NUMBER_WARN4",
			"SEVERITY_NUMBER_ERROR", "SEVERITY_NUMBER_ERROR2", "SEVERITY_NUMBER_ERROR3", "SEVERITY_NUMBER_ERROR4",
			"SEVERITY_NUMBER_FATAL", "SEVERITY_NUMBER_FATAL2", "SEVERITY_NUMBER_FATAL3", "SEVERITY_NUMBER_FATAL4"),
		3:  scalar("severity_text", KindString),
		5:  object("body", AnyValue),
		6:  objects("attributes", KeyValue),
		7:  scalar("dropped_attributes_count", KindUint32),
		8:  scalar("flags", KindFixed32),
		9:  optional(idField("trace_id", 16, TraceID)),
		10: optional(idField("span_id", 8, SpanID)),
		11: scalar("observed_time_unix_nano", KindFixed64),
		12: scalar("event_name", KindString),
	}},

	MetricsRequest: {Role: RoleContainer, Fields: []Field{1: objects("resource_metrics", ResourceMetrics)}},
	ResourceMetrics: {Role: RoleSource, Fields: []Field{
		1: object("resource", Resource),
		2: objects("scope_metrics", ScopeMetrics),
		3: scalar("schema_url", KindString),
	}},
	ScopeMetrics: {Role: RoleContainer, Fields: []Field{
		1: object("scope", Scope),
		2: objects("metrics", Metric),
		3: scalar("schema_url", KindString),
	}},
	Metric: {Role: RoleContainer, Fields: []Field{
		1:  scalar("name", KindString),
		2:  scalar("description", KindString),
		3:  scalar("unit", KindString),
		5:  object("gauge", Gauge),
		7:  object("sum", Sum),
		9:  object("histogram", Histogram),
		10: object("exponential_histogram", ExponentialHistogram),
		11: object("summary", Summary),
		12: objects("metadata", KeyValue),
	}},
	Gauge:                {Role: RoleContainer, Fields: []Field{1: objects("data_points", NumberPoint)}},
	Sum:                  {Role: RoleContainer, Fields: []Field{1: objects("data_points", NumberPoint), 2: temporality(), 3: scalar("is_monotonic", KindBool)}},
	Histogram:            {Role: RoleContainer, Fields: []Field{1: objects("data_points", HistogramPoint), 2: temporality()}},
	ExponentialHistogram: {Role: RoleContainer, Fields: []Field{1: objects("data_points", ExponentialPoint), 2: temporality()}},
	Summary:              {Role: RoleContainer, Fields: []Field{1: objects("data_points", SummaryPoint)}},
	NumberPoint: {Role: RoleItem, Times: TimeFields{Start: 2, End: 3}, Fields: []Field{
		2: scalar("start_time_unix_nano", KindFixed64),
		3: scalar("time_unix_nano", KindFixed64),
		4: scalar("as_double", KindDouble),
		5: objects("exemplars", Exemplar),
		6: scalar("as_int", KindSfixed64),
		7: objects("attributes", KeyValue),
		8: scalar("flags", KindUint32),
	}},
	HistogramPoint: {Role: RoleItem, Times: TimeFields{Start: 2, End: 3}, Fields: []Field{
		2:  scalar("start_time_unix_nano", KindFixed64),
		3:  scalar("time_unix_nano", KindFixed64),
		4:  scalar("count", KindFixed64),
		5:  scalar("sum", KindDouble),
		6:  scalars("bucket_counts", KindFixed64),
		7:  scalars("explicit_bounds", KindDouble),
		8:  objects("exemplars", Exemplar),
		9:  objects("attributes", KeyValue),
		10: scalar("flags", KindUint32),
		11: scalar("min", KindDouble),
		12: scalar("max", KindDouble),
	}},
	ExponentialPoint: {Role: RoleItem, Times: TimeFields{Start: 2, End: 3}, Fields: []Field{
		1:  objects("attributes", KeyValue),
		2:  scalar("start_time_unix_nano", KindFixed64),
		3:  scalar("time_unix_nano", KindFixed64),
		4:  scalar("count", KindFixed64),
		5:  scalar("sum", KindDouble),
		6:  scalar("scale", KindSint32),
		7:  scalar("zero_count", KindFixed64),
		8:  object("positive", ExponentialBuckets),
		9:  object("negative", ExponentialBuckets),
		10: scalar("flags", KindUint32),
		11: objects("exemplars", Exemplar),
		12: scalar("min", KindDouble),
		13: scalar("max", KindDouble),
		14: scalar("zero_threshold", KindDouble),
	}},
	ExponentialBuckets: {Fields: []Field{
		1: scalar("offset", KindSint32),
		2: scalars("bucket_counts", KindUint64),
	}},
	SummaryPoint: {Role: RoleItem, Times: TimeFields{Start: 2, End: 3}, Fields: []Field{
		2: scalar("start_time_unix_nano", KindFixed64),
		3: scalar("time_unix_nano", KindFixed64),
		4: scalar("count", KindFixed64),
		5: scalar("sum", KindDouble),
		6: objects("quantile_values", Quantile),
		7: objects("attributes", KeyValue),
		8: scalar("flags", KindUint32),
	}},
	Quantile: {Fields: []Field{1: scalar("quantile", KindDouble), 2: scalar("value", KindDouble)}},
	Exemplar: {Fields: []Field{
		2: scalar("time_unix_nano", KindFixed64),
		3: scalar("as_double", KindDouble),
		4: scalar("span_id", KindID),
		5: scalar("trace_id", KindID),
		6: scalar("as_int", KindSfixed64),
		7: objects("filtered_attributes", KeyValue),
	}},

	Resource: {Fields: []Field{
		1: objects("attributes", KeyValue),
		2: scalar("dropped_attributes_count", KindUint32),
		3: objects("entity_refs", EntityRef),
	}},
	EntityRef: {Fields: []Field{
		1: scalar("schema_url", KindString),
		2: scalar("type", KindString),
		3: scalars("id_keys", KindString),
		4: scalars("description_keys", KindString),
	}},
	Scope: {Fields: []Field{
		1: scalar("name", KindString),
		2: scalar("version", KindString),
		3: objects("attributes", KeyValue),
		4: scalar("dropped_attributes_count", KindUint32),
	}},
	KeyValue: {Fields: []Field{
		1: scalar("key", KindString),
		2: object("value", AnyValue),
		3: scalar("key_strindex", KindInt32),
	}},
	AnyValue: {Fields: []Field{
		1: scalar("string_value", KindString),
		2: scalar("bool_value", KindBool),
		3: scalar("int_value", KindInt64),
		4: scalar("double_value", KindDouble),
		5: object("array_value", ArrayValue),
		6: object("kvlist_value", KeyValueList),
		7: scalar("bytes_value", KindBytes),
		8: scalar("string_value_strindex", KindInt32),
	}},
	ArrayValue:   {Fields: []Field{1: objects("values", AnyValue)}},
	KeyValueList: {Fields: []Field{1: objects("values", KeyValue)}},
}
