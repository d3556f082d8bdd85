# Generates Python clients from the protobuf API. See api-clients.md.
version: v2
inputs:
  - directory: .
    paths: [proto/triflow]
plugins:
  - protoc_builtin: python
    out: clients/python
    include_imports: true
  - local: grpc_python_plugin
    out: clients/python
