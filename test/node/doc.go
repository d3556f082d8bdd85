// Package node runs Triflow from its image and chart on a Kubernetes node with a real kubelet, and injects faults
// by editing objects. Run it with "make test-node". See README.md.
//
// The recordings of such a run are in testdata. "make replay" diagnoses them.
package node
