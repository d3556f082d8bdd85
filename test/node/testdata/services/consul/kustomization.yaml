apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: triflow-services
resources:
  - ../dns
  - consul.yaml
components:
  - ../../../../../deploy/k8s/consul
