# For Tilt: the services with a ClickHouse and a Redis that have no volumes and no authentication.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../base/microservices
  - storage.yaml
configMapGenerator:
  - name: triflow
    behavior: merge
    literals:
      - TRIFLOW_CLICKHOUSE=http://clickhouse:8123
      - TRIFLOW_REDIS=redis://redis:6379
