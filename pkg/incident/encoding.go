package incident

import (
	"slices"

	"github.com/triflow/triflow/pkg/alert"
)

const (
	// maxDetailedHarms limits the harms whose parts and points a compact group keeps.
	maxDetailedHarms = 20
	// maxKeptParts limits the parts that it keeps of an alert.
	maxKeptParts = 20
)

// Compact returns the group with only the parts and points that its impact needs. It does not modify the alerts.
func (g Group) Compact() Group {
	harms := g.Harms()
	slices.SortStableFunc(harms, func(a, b *Harm) int { return compareHarms(b, a) })

	isCounted, isMain := map[*alert.Alert]bool{}, map[*alert.Alert]bool{}

	for _, h := range harms[:min(len(harms), maxDetailedHarms)] {
		isMain[h.Main] = true

		for _, a := range h.counted {
			isCounted[a] = true
		}
	}

	compact := make(Group, len(g))

	for i, a := range g {
		kept := *a
		kept.Parts = a.Parts[:min(len(a.Parts), maxKeptParts)]

		if !isCounted[a] {
			kept.Parts = a.Parts[:min(len(a.Parts), 1)]
		}
		if !isMain[a] {
			kept.Points = nil
		}

		compact[i] = &kept
	}

	return compact
}

// Encode returns the form in which a group is stored.
func (g Group) Encode() ([]byte, error) { return alert.EncodeList(g) }

// DecodeGroup reverses Group.Encode. It returns nil for empty data.
func DecodeGroup(data []byte) (Group, error) { return alert.DecodeList(data) }
