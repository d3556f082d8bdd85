package mechanism

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"gonum.org/v1/gonum/stat/combin"

	"github.com/triflow/triflow/pkg/rca/faulttype"
)

func TestChooseIgnoresOrder(t *testing.T) {
	of := func(id string, g grade, controls ...string) suspect {
		return suspect{Located: faulttype.Located{Entity: id, Share: 1, Controls: controls}, grade: g, isCharged: id == "owner"}
	}

	wide := of("api", demonstrated)
	wide.isWide = true

	tests := map[string]struct {
		suspects     []suspect
		cause, rival string
	}{
		"all are cleared": {suspects: []suspect{of("owner", cleared), of("client", cleared)}},
		"the owner wins a tie": {
			suspects: []suspect{of("owner", indicated), of("client", indicated), of("cache", possible)},
			cause:    "owner", rival: "client",
		},
		"a control clears the others": {
			suspects: []suspect{of("owner", indicated), of("client", demonstrated, "Other clients work."), of("cache", demonstrated)},
			cause:    "client",
		},
		"equal evidence leaves a rival": {
			suspects: []suspect{of("owner", possible), of("store", demonstrated), of("cache", demonstrated)},
			cause:    "cache", rival: "store",
		},
		"another part of the cause hides no rival": {
			suspects: []suspect{of("owner", possible), of("client", indicated), of("client", indicated)},
			cause:    "client", rival: "owner",
		},
		"the smaller description wins": {suspects: []suspect{wide, of("store", demonstrated)}, cause: "store"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			for _, order := range combin.Permutations(len(tt.suspects), len(tt.suspects)) {
				var suspects []suspect
				for _, i := range order {
					suspects = append(suspects, tt.suspects[i])
				}

				got := choose(suspects)
				assert.Equal(t, tt.cause, got.Entity, "order %v", order)
				assert.Equal(t, tt.rival, got.Rival, "order %v", order)
			}
		})
	}
}
