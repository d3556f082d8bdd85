package scene

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/entity"
)

func TestWorkloadKind(t *testing.T) {
	for _, test := range []struct {
		resource entity.Resource
		want     string
	}{
		{resource: entity.Resource{Workload: entity.Workload{Kind: "CronJob"}}, want: "CronJob"},
		{resource: entity.Resource{Pod: "worker-7c9d5b6f4-k2x8p"}, want: "Deployment"},
		{resource: entity.Resource{Pod: "backup-29452000-k2x8p"}},
		{resource: entity.Resource{Pod: "migrate-k2x8p"}},
	} {
		s := Sender{Resource: test.resource}
		assert.Equal(t, test.want, s.workloadKind(), test.resource)
	}
}
