package importer

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const processorType = "tail_sampling"

// maxRouteSteps bounds the traversal of connected pipelines, which may contain cycles.
const maxRouteSteps = 1000

// componentType returns the type of a component ID such as "batch/2".
func componentType(id string) string {
	kind, _, _ := strings.Cut(id, "/")
	return kind
}

// samplers returns the tail_sampling processors that traces pass through, in order.
func (c *collector) samplers(root setting) ([]setting, error) {
	if root.get("policies").exists() {
		return []setting{root}, nil
	}

	defined := map[string]setting{}
	for _, parent := range []setting{root, root.get("processors")} {
		parent.each(func(id string, s setting) {
			if componentType(id) == processorType {
				defined[id] = s
			}
		})
	}

	ids := slices.Sorted(maps.Keys(defined))
	switch {
	case len(ids) == 0:
		return nil, fmt.Errorf("no processor %s", processorType)
	case !root.get("service").exists() && len(ids) == 1:
		return []setting{defined[ids[0]]}, nil
	case !root.get("service").exists():
		return nil, fmt.Errorf("service.pipelines is required to combine the processors %v", ids)
	}

	used, err := c.commonChain(root)
	if err != nil {
		return nil, err
	}
	if len(used) == 0 {
		return nil, fmt.Errorf("no exporting traces pipeline uses the processors %v, so they have no effect", ids)
	}

	for _, id := range ids {
		if !slices.Contains(used, id) {
			c.report(defined[id], Ignored, "no exporting traces pipeline uses this processor")
		}
	}

	chain := make([]setting, len(used))
	for i, id := range used {
		if chain[i] = defined[id]; !chain[i].exists() {
			return nil, fmt.Errorf("processor %s is not defined", id)
		}
	}
	return chain, nil
}

// commonChain returns the IDs of the samplers, which must be the same on every route.
func (c *collector) commonChain(root setting) (common []string, err error) {
	routes, err := traceRoutes(root)
	for i, r := range routes {
		chain := c.chain(r.processors)
		if i > 0 && !slices.Equal(chain, common) {
			return nil, fmt.Errorf("%s samples with %v but %s with %v; Triflow has one policy set, so remove one pipeline from the file",
				routes[0].pipeline.path, common, r.pipeline.path, chain)
		}

		common = chain
	}
	return common, err
}

// chain returns the IDs of the samplers among processors, and reports other processors that affect
// which traces are kept.
func (c *collector) chain(processors []setting) (ids []string) {
	for _, p := range slices.Backward(processors) {
		switch id := p.text(); componentType(id) {
		case processorType:
			ids = slices.Insert(ids, 0, id)
		case "batch", "memory_limiter", "groupbytrace":
		case "attributes", "resource", "transform", "span", "redaction", "groupbyattrs",
			"k8sattributes", "k8s_attributes", "resourcedetection", "resource_detection":
			if len(ids) > 0 {
				c.report(p, Approximated, "processor %s modifies spans before sampling; the policies are equivalent only if it still runs before Triflow", id)
			}
		default:
			c.report(p, Unsupported, "processor %s may drop spans; keep running it in the Collector and remove it from this file", id)
		}
	}
	return ids
}

// route is a path from a receiver to the end of a pipeline.
type route struct {
	pipeline   setting
	processors []setting
}

// traceRoutes returns the routes that end in an exporter, following forward connectors. Pipelines
// that only derive metrics or logs from traces are omitted.
func traceRoutes(root setting) (routes []route, err error) {
	isExternal := func(id string) bool { return !root.get("connectors").get(id).exists() }
	var pending []route
	byReceiver := map[string][]setting{}
	root.get("service").get("pipelines").each(func(id string, p setting) {
		if componentType(id) != "traces" {
			return
		}

		receivers := p.get("receivers").texts()
		for _, r := range receivers {
			byReceiver[r] = append(byReceiver[r], p)
		}

		if len(receivers) == 0 || slices.ContainsFunc(receivers, isExternal) {
			pending = append(pending, route{p, p.get("processors").list()})
		}
	})

	for i := 0; i < len(pending); i++ {
		r := pending[i]
		if len(pending) > maxRouteSteps {
			return nil, fmt.Errorf("%s: connectors form a cycle or more than %d routes", r.pipeline.path, maxRouteSteps)
		}

		exporters := r.pipeline.get("exporters").texts()
		if len(exporters) == 0 || slices.ContainsFunc(exporters, isExternal) {
			routes = append(routes, r)
		}

		connectors := slices.DeleteFunc(exporters, isExternal)
		for _, connector := range connectors {
			for _, next := range byReceiver[connector] {
				if componentType(connector) != "forward" {
					return nil, fmt.Errorf("%s: connector %s is unsupported between traces pipelines", r.pipeline.path, connector)
				}

				pending = append(pending, route{next, slices.Concat(r.processors, next.get("processors").list())})
			}
		}
	}

	return routes, nil
}
