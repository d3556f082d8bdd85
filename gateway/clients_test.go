package gateway_test

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	apiv1 "github.com/triflow/triflow/proto/gen/triflow/api/v1"
)

func TestClientTemplatesExcludeExactlyInternalMethods(t *testing.T) {
	for _, name := range []string{"python.gen.yaml", "typescript.gen.yaml"} {
		text, err := os.ReadFile("../docs/how-to/" + name)
		require.NoError(t, err)

		var template struct {
			Inputs []struct {
				Excluded []string `yaml:"exclude_types"`
			}
		}
		require.NoError(t, yaml.Unmarshal(text, &template))

		excluded := template.Inputs[0].Excluded
		for _, m := range allMethods() {
			isInternal := proto.GetExtension(m.Options(), apiv1.E_Stability) == apiv1.Stability_STABILITY_INTERNAL
			isExcluded := slices.Contains(excluded, string(m.FullName())) || slices.Contains(excluded, string(m.Parent().FullName()))
			require.Equal(t, isInternal, isExcluded, "whether exclude_types of %s has %s", name, m.FullName())
		}
	}
}
