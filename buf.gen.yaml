version: v2
# "make generate" cleans the output directories itself.
clean: false
inputs:
  - directory: .
    paths: [proto/triflow]
managed:
  enabled: true
  disable:
    - file_option: go_package
      path: google
    - file_option: go_package
      path: opentelemetry
  override:
    - file_option: go_package_prefix
      path: triflow
      value: github.com/triflow/triflow/proto/gen
plugins:
  - local: .bin/protoc-gen-go
    out: proto/gen
    opt: [paths=source_relative]
  - local: .bin/protoc-gen-go-grpc
    out: proto/gen
    opt: [paths=source_relative]
  - local: .bin/protoc-gen-connect-go
    out: proto/gen
    opt: [paths=source_relative]
  - local: .bin/protoc-gen-grpc-gateway
    out: proto/gen
    opt: [paths=source_relative]
  - local: gateway/web/node_modules/.bin/protoc-gen-es
    out: gateway/web/src/gen
    opt: [target=ts]
    include_imports: true
