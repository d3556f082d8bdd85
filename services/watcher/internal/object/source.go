package object

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/security/redact"
)

// Definition is the state of an Argo CD Application, or of a Kustomization, a HelmRelease or a repository of Flux.
// Unknown fields are empty.
type Definition struct {
	// Revision is the one that is being applied or was applied last, and PreviousRevision the one before it.
	Revision, PreviousRevision string
	URL, Path                  string
	// Repository is the object that has the URL of a Kustomization.
	Repository kube.Object
}

// decodeManagers sets the managers of o, and the source that its metadata shows.
func (o *Object) decodeManagers(m metadata) {
	var names []string
	for _, entry := range m.ManagedFields {
		if entry.Subresource != "status" {
			o.Managers = append(o.Managers, entry)
			names = append(names, entry.Name)
		}
	}

	o.Source = kube.SourceOf(m.Labels, m.Annotations, names)
	if o.Source.Kind == kube.KindRelease || o.Source.Kind == kube.KindHelmRelease {
		o.Source.Revision = cmp.Or(m.Labels["helm.sh/chart"], m.Labels["chart"])
	}

	// Kustomize records the file of an object if buildMetadata has originAnnotations.
	if origin := m.Annotations["config.kubernetes.io/origin"]; origin != "" && o.Source.Tool != "" {
		var file struct{ Path, ConfiguredIn, Repo string }
		if err := yaml.Unmarshal([]byte(origin), &file); err == nil && file.Repo == "" {
			o.Source.Path = maskReference(cmp.Or(file.Path, file.ConfiguredIn))
		}
	}
}

type applicationSource struct{ RepoURL, Path, Chart string }

// decodeDefinition reads the fields that Argo CD and Flux set before they apply a revision.
func decodeDefinition(o *Object, data []byte) *Definition {
	type revisions struct {
		Revision  string
		Revisions []string
	}

	var in struct {
		Spec struct {
			URL, Path string
			SourceRef kube.Object
			Source    applicationSource
			Sources   []applicationSource
		}
		Status struct {
			LastAttemptedRevision, LastAppliedRevision string

			Sync           revisions
			OperationState struct{ Operation struct{ Sync revisions } }
			History        []revisions
		}
	}
	_ = json.Unmarshal(data, &in) // a field with another type stays empty

	spec, status := in.Spec, in.Status
	d := &Definition{URL: spec.URL, Path: spec.Path, Repository: spec.SourceRef}
	d.Repository.Namespace = cmp.Or(d.Repository.Namespace, o.Namespace)

	earlier := []string{status.LastAppliedRevision}
	d.Revision = status.LastAttemptedRevision

	if o.Kind == kube.KindApplication {
		join := func(r revisions) string { return cmp.Or(r.Revision, strings.Join(r.Revisions, ", ")) }

		source := cmp.Or(append([]applicationSource{spec.Source}, spec.Sources...)...)
		d.URL = source.RepoURL
		d.Path = cmp.Or(source.Path, source.Chart)
		d.Revision = cmp.Or(join(status.OperationState.Operation.Sync), join(status.Sync))

		for _, entry := range status.History {
			earlier = append(earlier, join(entry))
		}
	}

	for _, revision := range slices.Backward(earlier) {
		if revision != d.Revision {
			d.PreviousRevision = maskReference(revision)
			break
		}
	}

	d.Revision = maskReference(d.Revision)
	d.URL = maskReference(d.URL)
	d.Path = maskReference(d.Path)
	return d
}

// maskReference masks a URL, a path or a revision. It keeps the hash of a commit.
func maskReference(s string) string {
	const maxBytes = 256
	return truncate.Valid(redact.Message(head(s)), maxBytes)
}
