package kube

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	goodURL    = "container: {env: [{name: URL, value: good}]}"
	badURL     = "container: {env: [{name: URL, value: bad}]}"
	fixedURL   = "container: {env: [{name: URL, value: fixed}]}"
	urlFromKey = "container: {env: [{name: URL, valueFrom: {configMapKeyRef: {name: cart, key: version}}}]}"
)

func TestIntegrationHelmUpgradeAfterRevert(t *testing.T) {
	t.Parallel()

	for name, tc := range map[string]struct {
		// The edit is the release bad, or else command.
		good, bad, command, next string
		flags                    []string
		isUndone                 bool
		// After the next release, the container has want and lacks removed.
		want, removed string
	}{
		"release":     {good: goodURL, bad: badURL, next: urlFromKey, want: "valueFrom", removed: "value:good"},
		"undo":        {good: goodURL, bad: badURL, next: urlFromKey, isUndone: true, want: "valueFrom", removed: "value:bad"},
		"client side": {good: goodURL, bad: badURL, next: urlFromKey, flags: []string{"--server-side=false"}, want: "valueFrom", removed: "value:good"},
		"manual edit": {good: goodURL, command: "kubectl set env deployment cart URL=bad", next: urlFromKey, want: "valueFrom", removed: "value:good"},
		"manual variable": {
			good: goodURL, command: "kubectl set env deployment cart DEBUG=bad", next: fixedURL, want: "name:DEBUG value:on", removed: "value:good",
		},
		"removed probe": {
			good: "container: {readinessProbe: {tcpSocket: {port: 80}}}", bad: "container: {}", next: "container: {readinessProbe: {grpc: {port: 80}}}",
			want: "grpc", removed: "tcpSocket",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, kindDeployment)
			f.upgrade(tc.good, tc.flags...)
			f.command("kubectl set env deployment cart DEBUG=on")
			f.implicate(f.ref, "", func() {
				if tc.command != "" {
					f.command(tc.command)
				} else {
					f.upgrade(tc.bad, tc.flags...)
				}
			})

			p := f.plan(revertKind)
			p.run()
			if tc.isUndone {
				require.NoError(t, p.undo())
			}

			f.upgrade(tc.next, tc.flags...)
			container := fmt.Sprint(f.workload().Spec.Template.containers())
			require.Contains(t, container, tc.want)
			require.Contains(t, container, "name:DEBUG value:on")
			require.NotContains(t, container, tc.removed)
		})
	}
}

func TestIntegrationHelmUpgradeAfterRevertOfPort(t *testing.T) {
	f := newFixture(t, kindDeployment)
	service := ref{kindService, f.ref.Namespace, "cart"}
	f.upgrade("port: 80")
	f.edit(service, "spec: {ports: [{name: http, port: 81, targetPort: 8080}]}")
	f.plan(revertKind).run()

	f.upgrade("port: 82")
	require.Len(t, items(f.values(service), "ports"), 1)
}
