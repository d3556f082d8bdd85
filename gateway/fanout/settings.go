package fanout

import (
	"cmp"
	"slices"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

type settingKey struct{ Name, Source, Version, Fault string }

// mergeRuntimeConfigs returns each distinct state of a configuration once, which reveals instances
// that disagree.
func mergeRuntimeConfigs(all []*ingestionv1.ListRuntimeConfigsResponse, coverage *ingestionv1.Coverage) *ingestionv1.ListRuntimeConfigsResponse {
	type row = ingestionv1.RuntimeConfig
	out := &ingestionv1.ListRuntimeConfigsResponse{Coverage: coverage}
	out.AcceptsAnonymousSenders = slices.ContainsFunc(all, (*ingestionv1.ListRuntimeConfigsResponse).GetAcceptsAnonymousSenders)
	out.Settings = mergeByKey(flatten(all, (*ingestionv1.ListRuntimeConfigsResponse).GetSettings), func(s *row) settingKey {
		return settingKey{s.GetName(), s.GetSource(), s.GetVersion(), s.GetError()}
	}, func(same []*row) *row {
		return &row{
			Name: same[0].GetName(), Source: same[0].GetSource(), Version: same[0].GetVersion(), Error: same[0].GetError(),
			ActivateTime: earliest(same, (*row).GetActivateTime).GetActivateTime(), ErrorTime: earliest(same, (*row).GetErrorTime).GetErrorTime(),
		}
	})
	slices.SortStableFunc(out.Settings, func(a, b *row) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return out
}
