package loop

import (
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/detect"
	detectstate "github.com/triflow/triflow/pkg/detect/state"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// definitions is the part of a knowledge base that detection uses. It is immutable.
type definitions struct {
	files    []knowledge.File
	metrics  *semantics.Table
	symptoms []detectstate.Symptom
}

// definitionCache keeps the latest definitions, which all tenants share. It is safe for concurrent use.
type definitionCache struct {
	mu     sync.Mutex // guards latest
	latest *definitions
}

// get returns the definitions of a request. It parses the files only if they differ from the previous ones.
func (c *definitionCache) get(in *evidencev1.ReadAlertsRequest) (*definitions, error) {
	var files []knowledge.File
	for _, f := range in.GetKnowledge() {
		files = append(files, knowledge.File{Name: f.GetName(), Text: f.GetText()})
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if c.latest != nil && slices.Equal(c.latest.files, files) {
		return c.latest, nil
	}

	base, err := knowledge.Load(files...)
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "knowledge: %v", err)
	}

	c.latest = &definitions{files: files, metrics: base.Metrics}

	for _, s := range base.Symptoms {
		if s.Severity != "" {
			c.latest.symptoms = append(c.latest.symptoms, detectstate.Symptom{
				Name: string(s.Name), Description: s.Description, Severity: s.Severity, Text: s.Text, For: s.For, Every: s.Every,
			})
		}
	}

	return c.latest, nil
}

// configure applies the definitions and the links of a request. The settings stay the same object unless they change.
func (r *reader) configure(d *definitions, links []identity.Link) {
	if r.points.definitions == d && slices.Equal(r.settings.Links, links) {
		return
	}

	r.settings = &detect.Settings{Symptoms: d.symptoms, Links: links}

	if r.points.definitions != d {
		r.points = pointReader{store: r.store, definitions: d, restored: r.points.marks()}
	}
}
