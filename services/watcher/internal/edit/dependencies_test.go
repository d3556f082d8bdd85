package edit

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const cartService = `Service {metadata: {name: carts, namespace: shop}, spec: {selector: {app: cart}}}`

func job(namespace, labels, container string) string {
	return `Job {metadata: {name: report, namespace: ` + namespace + `},
		spec: {template: {metadata: {labels: {` + labels + `}}, spec: {containers: [{name: app, ` + container + `}]}}}}`
}

func TestDependenciesAreTheServicesThatSettingsName(t *testing.T) {
	for name, tc := range map[string]struct {
		namespace, container string
		isNamed              bool
	}{
		"URL with a password": {namespace: "shop", container: `env: [{name: URL, value: "redis://app:hunter2@carts:6379"}]`, isNamed: true},
		"argument":            {namespace: "shop", container: `args: [--host=carts]`, isNamed: true},
		"ConfigMap":           {namespace: "shop", container: `envFrom: [{configMapRef: {name: hosts}}]`, isNamed: true},
		"qualified name":      {namespace: "batch", container: `args: [cart-0.carts.shop.svc.cluster.local]`, isNamed: true},
		"other namespace":     {namespace: "batch", container: `args: [carts]`},
		"public name":         {namespace: "shop", container: `args: [carts.shop.example]`},
		"scheme":              {namespace: "shop", container: `args: ["carts://other"]`},
		"image":               {namespace: "shop", container: `image: carts`},
		"prose":               {namespace: "shop", container: `env: [{name: BANNER, value: fill your carts}]`},
		"telemetry":           {namespace: "shop", container: `env: [{name: OTEL_SERVICE_NAME, value: carts}]`},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, cartService, configMap("hosts", "HOST: carts"))
			dependencies := f.put(200, job(tc.namespace, "", tc.container))[0].Targets[0].Dependencies

			if tc.isNamed {
				require.Len(t, dependencies, 1)
				require.Equal(t, "Deployment shop/cart", dependencies[0].String())
			} else {
				require.Empty(t, dependencies)
			}
		})
	}
}

func TestNewWorkloadJoinsOnlyAServiceThatIsInUse(t *testing.T) {
	ready := strings.Replace(pod("first", 0, 0), "status: {", `status: {conditions: [{type: Ready, status: "True"}], `, 1)
	joined := func(f *fixture, labels string) string {
		return f.put(200, job("shop", labels, ""))[0].Targets[0].Joined
	}

	require.Equal(t, "carts", joined(newFixture(t, cartService, ready), "app: cart"))
	require.Empty(t, joined(newFixture(t, cartService, ready), "app: report"))
	require.Empty(t, joined(newFixture(t, cartService), "app: cart"))
}
