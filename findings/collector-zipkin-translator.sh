#!/usr/bin/env bash
# OpenTelemetry Collector contrib pkg/translator/zipkin v0.165.1 silently changes valid Zipkin v2 spans:
#
#   1. Two spans of one service with different host.name tags end up on the same host. The resource
#      is built from one span, and the other span's resource tags are discarded.
#   2. otel.status_code=OK, the spelling in the OpenTelemetry specification, becomes Unset.
#   3. error=false becomes status Error.
#   4. The annotation "cache|miss" is truncated to "cache".
#   5. The shared flag is discarded (no attribute records it).
#
# The output seen is in $want below. The script fails if it changes.
# pkg/translator/zipkin works around all five.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOWORK=off

cat >main.go <<'GO'
package main

import (
	"fmt"
	"log"

	"github.com/open-telemetry/opentelemetry-collector-contrib/pkg/translator/zipkin/zipkinv2"
)

const input = `[
{"traceId":"5af7183fb1d4cf5f","id":"0000000000000001","name":"on-a","timestamp":1767225600000000,
 "localEndpoint":{"serviceName":"cart"},"tags":{"host.name":"a","otel.status_code":"OK"},
 "kind":"SERVER","shared":true,"annotations":[{"timestamp":1767225600000001,"value":"cache|miss"}]},
{"traceId":"5af7183fb1d4cf5f","id":"0000000000000002","name":"on-b","timestamp":1767225600000000,
 "localEndpoint":{"serviceName":"cart"},"tags":{"host.name":"b","error":"false"}}]`

func main() {
	traces, err := zipkinv2.NewJSONTracesUnmarshaler(false).UnmarshalTraces([]byte(input))
	if err != nil {
		log.Fatal(err)
	}
	for _, r := range traces.ResourceSpans().All() {
		host, _ := r.Resource().Attributes().Get("host.name")
		for _, s := range r.ScopeSpans().At(0).Spans().All() {
			fmt.Printf("%s host=%s status=%s attributes=%v\n", s.Name(), host.Str(), s.Status().Code(), s.Attributes().AsRaw())
			for _, e := range s.Events().All() {
				fmt.Printf("%s event=%s\n", s.Name(), e.Name())
			}
		}
	}
}
GO
go mod init finding
go get github.com/open-telemetry/opentelemetry-collector-contrib/pkg/translator/zipkin/zipkinv2@v0.165.1

want='on-a event=cache
on-a host=b status=Unset attributes=map[]
on-b host=b status=Error attributes=map[error:false]'
got=$(go run . | sort)
echo "$got"
diff <(echo "$want") <(echo "$got")
