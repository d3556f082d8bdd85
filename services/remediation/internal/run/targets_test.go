package run

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const (
	goodTemplate = `{"spec":{"containers":[{"image":"app:1"}]}}`
	badTemplate  = `{"spec":{"containers":[{"image":"app:2"}]}}`
	readyStatus  = `"status":{"conditions":[{"type":"Ready","status":"True"}]}`
)

// object is a simulated Deployment or Node. Its controller reacts immediately.
type object struct {
	fields    map[string]string // JSON by pointer
	version   int               // resource version and generation
	revisions []string
}

func newObject() *object {
	return &object{revisions: []string{goodTemplate, badTemplate}, fields: map[string]string{
		"/spec/replicas": "1", "/spec/template": badTemplate, "/spec/unschedulable": "false", "/metadata/annotations": "{}",
	}}
}

// with returns a copy of o with the given fields replaced.
func (o *object) with(fields map[string]string) *object {
	next := &object{fields: maps.Clone(o.fields), version: o.version + 1, revisions: slices.Clone(o.revisions)}
	maps.Copy(next.fields, fields)
	if t := next.fields["/spec/template"]; t != o.fields["/spec/template"] {
		next.revisions = append(next.revisions, t)
	}
	return next
}

func (o *object) encode(name string) string {
	if name == "node" {
		return fmt.Sprintf(`{"metadata":{"name":"node","uid":"node","resourceVersion":"%d","annotations":%s},"spec":{"unschedulable":%s}}`,
			o.version, o.fields["/metadata/annotations"], o.fields["/spec/unschedulable"])
	}
	return fmt.Sprintf(`{"kind":"Deployment","metadata":{"namespace":"shop","name":%[1]q,"uid":%[1]q,"resourceVersion":"%[2]d","generation":%[2]d},
"spec":{"replicas":%[3]s,"revisionHistoryLimit":10,"selector":{"matchLabels":{"app":%[1]q}},"template":%[4]s},
"status":{"observedGeneration":%[2]d,"replicas":%[3]s,"updatedReplicas":%[3]s,"availableReplicas":%[3]s}}`,
		name, o.version, o.fields["/spec/replicas"], o.fields["/spec/template"])
}

func ownedBy(name string) string {
	return fmt.Sprintf(`"ownerReferences":[{"apiVersion":"apps/v1","kind":"Deployment","name":%[1]q,"uid":%[1]q,"controller":true}]`, name)
}

// RoundTrip serves the Kubernetes API and the webhook receiver.
func (s *simulation) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}

	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")

	err := s.call(func() error {
		switch {
		case r.URL.Host == "hooks.example":
			w.WriteHeader(s.receiveWebhook(r.Header.Get("Idempotency-Key"), string(body)))
		case r.Method == http.MethodGet:
			w.WriteString(s.get(r))
		case r.Method == http.MethodPatch:
			w.WriteString(s.patch(r, body))
		case !strings.Contains(string(body), "dryRun"): // an eviction; the new pod has the same name
			s.recordChange()
			s.podUID++
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (*simulation) CloseIdleConnections() {}

// receiveWebhook makes one change per key, so a repeat with another key fails the test.
func (s *simulation) receiveWebhook(key, body string) int {
	s.requireMayChange()
	if first, ok := s.webhooks[key]; ok {
		require.Equal(s.t, first, body)
		return http.StatusOK
	}
	if s.fault() {
		return http.StatusPreconditionFailed
	}

	s.webhooks[key] = body
	s.recordChange()
	return http.StatusOK
}

func (s *simulation) get(r *http.Request) string {
	var items []string
	switch name := path.Base(r.URL.Path); name {
	case "horizontalpodautoscalers":
	case "web-0":
		return s.encodePod()
	case "pods":
		items = append(items, s.encodePod())
	case "nodes":
		items = append(items, s.objects["node"].encode("node"), "{"+readyStatus+"}")
	case "replicasets":
		owner := strings.TrimPrefix(r.URL.Query().Get("labelSelector"), "app=")
		for i, t := range s.objects[owner].revisions {
			items = append(items, fmt.Sprintf(`{"metadata":{%s,"annotations":{"deployment.kubernetes.io/revision":"%d"}},"spec":{"template":%s}}`, ownedBy(owner), i+1, t))
		}
	default:
		return s.objects[name].encode(name)
	}
	return `{"items":[` + strings.Join(items, ",") + "]}"
}

func (s *simulation) encodePod() string {
	return fmt.Sprintf(`{"metadata":{"namespace":"shop","name":"web-0","uid":"%d",%s},"spec":{"nodeName":"node"},%s}`, s.podUID, ownedBy("web"), readyStatus)
}

// patch counts every write as a change, even if it sets the current values.
func (s *simulation) patch(r *http.Request, body []byte) string {
	var ops []struct {
		Path  string
		Value json.RawMessage
	}
	require.NoError(s.t, json.Unmarshal(body, &ops))

	name, fields := path.Base(r.URL.Path), map[string]string{}
	old := s.objects[name]

	for _, op := range ops {
		fields[op.Path] = string(op.Value)
	}
	require.Equal(s.t, fmt.Sprintf(`"%d"`, old.version), fields["/metadata/resourceVersion"])
	if annotations, ok := fields["/spec/template/metadata/annotations"]; ok {
		fields["/spec/template"] = `{"metadata":{"annotations":` + annotations + "}," + badTemplate[1:]
	}

	next := old.with(fields)
	if !r.URL.Query().Has("dryRun") {
		s.recordChange()
		s.objects[name] = next
		if s.gitOps && name != "node" && s.current.result == stepApplied {
			s.objects[name], s.reverted[s.current.Key()] = next.with(old.fields), true
		}
	}
	return next.encode(name)
}

// ListEntities reports the Deployment of service cart, or the pod of service web.
func (*simulation) ListEntities(_ context.Context, in *assemblyv1.ListEntitiesRequest, _ ...grpc.CallOption) (*assemblyv1.ListEntitiesResponse, error) {
	entities := []*assemblyv1.Entity{
		{Id: "pod:shop/web-0", Kind: assemblyv1.EntityKind_ENTITY_KIND_POD, Relations: []*assemblyv1.Relation{{EntityId: "host:node"}}},
		{Name: "web-0", Kind: assemblyv1.EntityKind_ENTITY_KIND_INSTANCE, Relations: []*assemblyv1.Relation{{EntityId: "pod:shop/web-0"}}},
	}
	if strings.Contains(in.GetService(), "cart") {
		entities = []*assemblyv1.Entity{{Id: "workload:shop/Deployment/cart", Kind: assemblyv1.EntityKind_ENTITY_KIND_WORKLOAD}}
	}
	return &assemblyv1.ListEntitiesResponse{Entities: entities}, nil
}
