#!/bin/sh
# Usage: tools/openapi.sh >gateway/openapi/triflow.json
#
# Prints the OpenAPI description of the REST API. The generator writes one document per .proto file,
# and the title and the security scheme come from gateway/openapi/base.json.
set -eu
cd "$(dirname "$0")/.."

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# The generator requires a Go package for each file, but does not use it.
tools/node_modules/.bin/buf generate --path proto/triflow --output "$dir" --template '
version: v2
managed: {enabled: true, override: [{file_option: go_package_prefix, value: unused}]}
plugins: [{local: .bin/protoc-gen-openapiv3, out: .}]'

.bin/openapiv3-merge gateway/openapi/base.json $(find "$dir" -name '*.openapi.json' | LC_ALL=C sort)
