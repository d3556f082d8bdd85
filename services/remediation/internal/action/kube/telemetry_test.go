package kube

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOtherReplicasCountsLivePodsOfOtherWorkloads(t *testing.T) {
	canary, stable := ref{Namespace: "shop", Kind: kindDeployment, Name: "canary"}, ref{Namespace: "shop", Kind: kindDeployment, Name: "api"}
	now := time.Unix(1e9, 0)
	reports := []report{
		{workload: canary, pod: "canary-a", lastSeen: now},
		{workload: stable, pod: "api-a", version: "1", lastSeen: now},
		{workload: stable, pod: "api-a", version: "1.1", lastSeen: now},
		{workload: stable, pod: "api-b", lastSeen: now.Add(-5 * time.Second)},
		{workload: stable, pod: "api-replaced", lastSeen: now.Add(-time.Minute)},
		{pod: "unknown-owner", lastSeen: now},
	}
	require.EqualValues(t, 2, otherReplicas(reports, canary))
	require.EqualValues(t, 1, otherReplicas(reports, stable))
}
