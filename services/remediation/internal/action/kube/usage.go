package kube

import "slices"

// usage is the way in which containers read a ConfigMap.
type usage int

const (
	unused usage = iota
	// mounted values are updated in running containers.
	mounted
	readAtStart
)

// usageOf returns the greatest usage of the given keys of a ConfigMap.
func (t podTemplate) usageOf(configMap string, keys []string) usage {
	volumes := t.volumesOf(configMap, keys)
	found := unused
	for _, container := range t.containers() {
		if readsAsVariable(container, configMap, keys) {
			return readAtStart
		}

		for _, mount := range items(container, "volumeMounts") {
			if !slices.Contains(volumes, text(mount, "name")) {
				continue
			}
			if text(mount, "subPath") != "" || text(mount, "subPathExpr") != "" {
				return readAtStart
			}

			found = mounted
		}
	}
	return found
}

func readsAsVariable(container map[string]any, configMap string, keys []string) bool {
	for _, source := range items(container, "envFrom") {
		if text(source, "configMapRef", "name") == configMap {
			return true
		}
	}

	for _, variable := range items(container, "env") {
		name, key := text(variable, "valueFrom", "configMapKeyRef", "name"), text(variable, "valueFrom", "configMapKeyRef", "key")
		if name == configMap && slices.Contains(keys, key) {
			return true
		}
	}
	return false
}

// volumesOf returns the names of the volumes that contain one of the given keys of a ConfigMap.
func (t podTemplate) volumesOf(configMap string, keys []string) (names []string) {
	isChanged := func(item map[string]any) bool { return slices.Contains(keys, text(item, "key")) }

	for _, volume := range items(t, "spec", "volumes") {
		for _, source := range append(items(volume, "projected", "sources"), volume) {
			selected := items(source, "configMap", "items")
			hasKey := len(selected) == 0 || slices.ContainsFunc(selected, isChanged)
			if text(source, "configMap", "name") == configMap && hasKey {
				names = append(names, text(volume, "name"))
			}
		}
	}
	return names
}
