package rca

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestGuessedChangeDoesNotLinkALaterFault(t *testing.T) {
	blamingResolver := func(start int, isGuessed bool) (i Incident) {
		i.Window.Fault = evidence.Range{Start: second(start), End: second(200)}
		i.Diagnosis.Causes = []Cause{{Object: kube.Object{Kind: "ConfigMap", Name: "coredns"}, IsObjectGuessed: isGuessed}}

		return i
	}

	assert.True(t, haveSameChange(blamingResolver(190, false), blamingResolver(100, false)))
	assert.False(t, haveSameChange(blamingResolver(190, true), blamingResolver(100, false)))
	assert.False(t, haveSameChange(blamingResolver(190, false), blamingResolver(100, true)))
}
