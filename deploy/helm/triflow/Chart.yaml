apiVersion: v2
name: triflow
description: Root cause analysis and guarded remediation on OpenTelemetry, in one pod
type: application
# "make chart" sets both versions from the Git tag.
version: 0.0.0-dev
appVersion: dev
