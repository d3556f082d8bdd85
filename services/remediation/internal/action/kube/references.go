package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/triflow/triflow/services/remediation/internal/action"
)

// reference is an object, or one of its keys, that a pod template refers to.
type reference struct {
	kind, name, key string
	// A pod starts without an optional reference.
	optional bool
}

func (r reference) String() string {
	if r.key != "" {
		return fmt.Sprintf("key %q of %s %s", r.key, r.kind, r.name)
	}
	return r.kind + " " + r.name
}

// isReadable reports whether the role of Triflow includes the kind. It excludes Secrets on purpose, and
// a role in a namespace cannot include a class.
func (r reference) isReadable() bool {
	return r.kind == kindConfigMap || r.kind == kindClaim || r.kind == kindServiceAccount
}

// references is a list without duplicates.
type references []reference

func (refs *references) add(r reference) {
	if r.name != "" && !slices.Contains(*refs, r) {
		*refs = append(*refs, r)
	}
}

// addSource adds the ConfigMap or Secret that a field of parent selects, with its keys.
func (refs *references) addSource(kind string, parent map[string]any, field string) {
	source, _ := parent[field].(map[string]any)
	r := reference{kind: kind, name: text(source, "name") + text(source, "secretName"), optional: source["optional"] == true}
	refs.add(r)

	for _, selector := range append(items(source, "items"), source) {
		r.key = text(selector, "key")
		refs.add(r)
	}
}

// referencesOf returns the references of the pods that w would create from t.
func referencesOf(w *workload, t podTemplate) references {
	var refs references
	refs.add(reference{kind: kindServiceAccount, name: text(t, "spec", "serviceAccountName")})
	refs.add(reference{kind: "PriorityClass", name: text(t, "spec", "priorityClassName")})
	refs.add(reference{kind: "RuntimeClass", name: text(t, "spec", "runtimeClassName")})

	for _, secret := range items(t, "spec", "imagePullSecrets") {
		refs.add(reference{kind: kindSecret, name: text(secret, "name")})
	}

	for _, claim := range items(t, "spec", "resourceClaims") {
		refs.add(reference{kind: "ResourceClaim", name: text(claim, "resourceClaimName")})
		refs.add(reference{kind: "ResourceClaimTemplate", name: text(claim, "resourceClaimTemplateName")})
	}

	isMounted := map[string]bool{}
	for _, container := range t.containers() {
		for _, source := range items(container, "envFrom") {
			refs.addSource(kindConfigMap, source, "configMapRef")
			refs.addSource(kindSecret, source, "secretRef")
		}

		for _, variable := range items(container, "env") {
			source, _ := variable["valueFrom"].(map[string]any)
			refs.addSource(kindConfigMap, source, "configMapKeyRef")
			refs.addSource(kindSecret, source, "secretKeyRef")
		}

		for _, mount := range items(container, "volumeMounts") {
			isMounted[text(mount, "name")] = true
		}
	}

	// A claim template of a StatefulSet replaces the volume with its name.
	isReplaced := map[string]bool{}
	for _, claim := range items(w.Spec.raw, "volumeClaimTemplates") {
		isReplaced[text(claim, "metadata", "name")] = true
	}

	for _, volume := range items(t, "spec", "volumes") {
		name := text(volume, "name")
		if isReplaced[name] {
			continue
		}

		// The scheduler requires every claim, but the kubelet skips a volume that no container mounts.
		refs.add(reference{kind: kindClaim, name: text(volume, "persistentVolumeClaim", "claimName")})
		if !isMounted[name] {
			continue
		}

		refs.add(reference{kind: kindSecret, name: text(volume, "csi", "nodePublishSecretRef", "name")})

		for _, source := range append(items(volume, "projected", "sources"), volume) {
			refs.addSource(kindConfigMap, source, "configMap")
			refs.addSource(kindSecret, source, "secret")
		}
	}
	return refs
}

// referents holds the objects of some references. An object that does not exist is nil, and one that
// cannot be read is absent.
type referents map[reference]*valueObject

func (c *cluster) getReferents(ctx context.Context, namespace string, refs references) (referents, error) {
	objects := referents{}
	for _, r := range refs {
		id := reference{kind: r.kind, name: r.name}
		if _, isKnown := objects[id]; isKnown || !r.isReadable() {
			continue
		}

		o := new(valueObject)
		switch err := c.get(ctx, ref{r.kind, namespace, r.name}, o); {
		case err == nil:
			objects[id] = o
		case apierrors.IsNotFound(err):
			objects[id] = nil
		case !errors.Is(err, action.ErrRefused):
			return nil, err
		}
	}
	return objects, nil
}

func (objects referents) find(r reference) (o *valueObject, isKnown bool) {
	o, isKnown = objects[reference{kind: r.kind, name: r.name}]
	return o, isKnown
}

// missing describes the first reference without which a pod cannot start, or returns "".
func (objects referents) missing(refs references) string {
	for _, r := range refs {
		o, isKnown := objects.find(r)
		switch {
		case r.optional || !isKnown:
		case o == nil, r.key != "" && o.Data[r.key] == nil && o.BinaryData[r.key] == nil:
			return fmt.Sprintf("%s does not exist", r)
		case r.kind == kindClaim && o.DeletionTimestamp != nil:
			return fmt.Sprintf("%s is being deleted", r)
		}
	}
	return ""
}

// checkReferences returns an error if pods could not start from a template that replaces that of w. The
// warnings name the references that are new and cannot be checked.
func (c *cluster) checkReferences(ctx context.Context, w *workload, t podTemplate) (warnings []string, err error) {
	refs := referencesOf(w, t)
	objects, err := c.getReferents(ctx, w.Namespace, refs)
	if err != nil {
		return nil, err
	}
	if reason := objects.missing(refs); reason != "" {
		return nil, refused("the restored pods of %s could not start: %s", w.ref(), reason)
	}

	current := referencesOf(w, w.Spec.Template)
	for _, r := range refs {
		_, isKnown := objects.find(r)
		switch {
		case r.optional || isKnown:
		case r.isReadable() && r.key == "":
			warnings = append(warnings, fmt.Sprintf("Check that %s exists: the restored pods require it, and the role of Triflow does not allow reading it.", r))
		case !r.isReadable() && !slices.Contains(current, r):
			warnings = append(warnings, fmt.Sprintf("Check that %s exists: the restored pods require it, and the current ones do not. Triflow cannot read it.", r))
		}
	}
	return warnings, nil
}

// configMap is a ConfigMap that the pods of a workload read.
type configMap struct {
	*valueObject
	usage usage
	// values holds the keys that the pods read.
	values map[string]any
}

// configMapsOf returns the existing ConfigMaps that the pods of w read.
func (c *cluster) configMapsOf(ctx context.Context, w *workload) ([]configMap, error) {
	refs := filter(referencesOf(w, w.Spec.Template), func(r reference) bool { return r.kind == kindConfigMap })
	objects, err := c.getReferents(ctx, w.Namespace, refs)

	var found []configMap
	for _, o := range objects {
		if o == nil {
			continue
		}

		m := configMap{valueObject: o, values: map[string]any{}}
		for _, data := range []map[string]any{o.Data, o.BinaryData} {
			for key, value := range data {
				if u := w.Spec.Template.usageOf(o.Name, []string{key}); u != unused {
					m.usage = max(m.usage, u)
					m.values[key] = value
				}
			}
		}

		found = append(found, m)
	}
	return found, err
}

// configDigest identifies the values that the pods of w read from ConfigMaps.
func (c *cluster) configDigest(ctx context.Context, w *workload) (string, error) {
	configMaps, err := c.configMapsOf(ctx, w)

	values := map[string]any{}
	for _, m := range configMaps {
		values[m.Name] = m.values
	}
	return digest(values), err
}

// checkConfig returns an error unless w has the given configDigest. Plans from earlier releases have none.
func (c *cluster) checkConfig(ctx context.Context, w *workload, want string) error {
	got, err := c.configDigest(ctx, w)
	if err == nil && want != "" && got != want {
		return changed("a ConfigMap that %s reads was modified after the dry run", w.ref())
	}
	return err
}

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
