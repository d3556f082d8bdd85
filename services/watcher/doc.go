// Package watcher reads a Kubernetes cluster and sends its edits, problems and events as OTLP logs.
// Package kube defines the records. The watcher never writes to the cluster and never reads Secrets.
//
//	informer ──► object ──► monitor ──► sender
//	                           │
//	                 cluster, edit, problem
//
// Package object masks credentials as objects arrive, so that no other package sees them.
package watcher
