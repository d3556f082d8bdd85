package fanout

import (
	"cmp"
	"slices"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

type settingKey struct{ Name, Source, Version, Fault string }

// mergeRuntimeConfigs returns each distinct state of a configuration once, which reveals instances
// that disagree.
func mergeRuntimeConfigs(all []*ingestionv1.ListLiveSettingsResponse, coverage *ingestionv1.Coverage) *ingestionv1.ListLiveSettingsResponse {
	type row = ingestionv1.LiveSetting
	out := &ingestionv1.ListLiveSettingsResponse{Coverage: coverage}
	out.Settings = mergeByKey(flatten(all, (*ingestionv1.ListLiveSettingsResponse).GetSettings), func(s *row) settingKey {
		return settingKey{s.GetName(), s.GetSource(), s.GetVersion(), s.GetFault()}
	}, func(same []*row) *row {
		return &row{
			Name: same[0].GetName(), Source: same[0].GetSource(), Version: same[0].GetVersion(), Fault: same[0].GetFault(),
			InForceTime: earliest(same, (*row).GetInForceTime).GetInForceTime(), FaultTime: earliest(same, (*row).GetFaultTime).GetFaultTime(),
		}
	})
	slices.SortStableFunc(out.Settings, func(a, b *row) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return out
}
