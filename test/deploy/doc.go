// Package deploy tests the Kubernetes manifests, the Tiltfile, and the links and commands in the
// documentation. Its integration tests use a real Kubernetes control plane and Tilt.
package deploy
