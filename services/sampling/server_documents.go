package sampling

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/aymanbagabas/go-udiff"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/fleet"
	"github.com/triflow/triflow/services/sampling/internal/strategy"
)

// documentServer serves reads from local state, which may lag behind the leader.
type documentServer struct {
	samplingv1.UnimplementedDocumentServiceServer
	s *Service
}

func (v *documentServer) GetDocument(_ context.Context, in *samplingv1.GetDocumentRequest) (*samplingv1.GetDocumentResponse, error) {
	d, err := v.get(in.GetName(), in.GetVersion())
	return &samplingv1.GetDocumentResponse{Document: d}, err
}

func (v *documentServer) ListDocuments(_ context.Context, in *samplingv1.ListDocumentsRequest) (*samplingv1.ListDocumentsResponse, error) {
	list, err := look(v.s, func(d *document.State) ([]*samplingv1.Document, error) { return d.List(in.GetPrefix()), nil })
	return &samplingv1.ListDocumentsResponse{Documents: list}, err
}

func (v *documentServer) ListDocumentVersions(_ context.Context, in *samplingv1.ListDocumentVersionsRequest) (*samplingv1.ListDocumentVersionsResponse, error) {
	list, err := look(v.s, func(d *document.State) ([]*samplingv1.Document, error) { return d.Versions(in.GetName()) })
	return &samplingv1.ListDocumentVersionsResponse{Versions: list}, err
}

func (v *documentServer) DiffDocument(_ context.Context, in *samplingv1.DiffDocumentRequest) (*samplingv1.DiffDocumentResponse, error) {
	to, err := v.get(in.GetName(), in.GetToVersion())
	if err != nil {
		return nil, err
	}
	from := &samplingv1.Document{} // the first version is compared with an empty document
	if number := in.GetFromVersion(); number > 0 || to.GetVersion() > 1 {
		if number == 0 {
			number = to.GetVersion() - 1
		}
		if from, err = v.get(in.GetName(), number); err != nil {
			return nil, err
		}
	}
	label := func(d *samplingv1.Document) string { return fmt.Sprintf("%s version %d", in.GetName(), d.GetVersion()) }
	return &samplingv1.DiffDocumentResponse{Diff: udiff.Unified(label(from), label(to), from.GetContent(), to.GetContent())}, nil
}

func (v *documentServer) UpdateDocument(ctx context.Context, in *samplingv1.UpdateDocumentRequest) (*samplingv1.UpdateDocumentResponse, error) {
	content, err := checkContent(in.GetName(), in.GetContent())
	if err != nil {
		return nil, err
	}
	in = proto.CloneOf(in)
	in.Content = content
	return agreed(ctx, v.s, in, (*remote).UpdateDocument)
}

func (v *documentServer) DeleteDocument(ctx context.Context, in *samplingv1.DeleteDocumentRequest) (*samplingv1.DeleteDocumentResponse, error) {
	return agreed(ctx, v.s, in, (*remote).DeleteDocument)
}

func (v *documentServer) RollbackDocument(ctx context.Context, in *samplingv1.RollbackDocumentRequest) (*samplingv1.RollbackDocumentResponse, error) {
	return agreed(ctx, v.s, in, (*remote).RollbackDocument)
}

// WatchDocuments streams document changes. A slow watcher skips intermediate versions.
func (v *documentServer) WatchDocuments(in *samplingv1.WatchDocumentsRequest, to grpc.ServerStreamingServer[samplingv1.WatchDocumentsResponse]) error {
	if v.s.replicas[0].machine.rulesNow().epoch == 0 {
		return notCaughtUp()
	}
	seen := map[string]uint64{}
	for {
		changes, news := v.s.replicas[0].machine.changes(in.GetPrefix(), seen)
		for _, d := range changes {
			if err := to.Send(&samplingv1.WatchDocumentsResponse{Document: d}); err != nil {
				return err
			}
		}
		select {
		case <-news:
		case <-to.Context().Done():
			return failure(to.Context().Err())
		case <-v.s.replicas[0].stopped:
			return failure(errStopped)
		}
	}
}

func (v *documentServer) get(name string, version uint64) (*samplingv1.Document, error) {
	return look(v.s, func(d *document.State) (*samplingv1.Document, error) { return d.Get(name, version) })
}

// readDocuments reads local state. It fails until the replica has applied the initial policies, to
// avoid reporting existing documents as missing.
func look[T any](s *Service, find func(*document.State) (T, error)) (T, error) {
	var none T
	if s.replicas[0].machine.rulesNow().epoch == 0 {
		return none, notCaughtUp()
	}
	found, err := read(s.replicas[0].machine, find)
	if err != nil {
		return none, failure(err)
	}
	return found, nil
}

func notCaughtUp() error {
	return rpc.Unavailable(retryAfter, errNoPolicies.Error())
}

// commitOrForward validates a request and commits it, or forwards it to the leader.
func agreed[In, Out proto.Message](ctx context.Context, s *Service, in In, call func(*remote, context.Context, In, ...grpc.CallOption) (Out, error)) (Out, error) {
	var none Out
	if err := checkChange(in); err != nil {
		return none, err
	}
	response, err := s.change(in)
	if errors.Is(err, errNotLeader) {
		return forward(ctx, s, s.replicas[0], in, call)
	}
	if err != nil {
		return none, failure(err)
	}
	out, is := response.(Out)
	if !is {
		return none, failure(fmt.Errorf("request %T produced unexpected response %T", in, response))
	}
	return out, nil
}

func checkChange(in proto.Message) error {
	var faults rpc.Violations
	for _, f := range document.Validate(in) {
		faults.Add(f.Path, f.Text)
	}
	return faults.Err()
}

// normalizeContent validates documents with a known format and returns the content to store.
func checkContent(name, content string) (string, error) {
	switch {
	case strings.HasPrefix(name, fleet.Prefix):
		var faults rpc.Violations
		faults.Check("content", fleet.Validate(name, content))
		return content, faults.Err()
	case name == settingsName:
		var faults rpc.Violations
		_, err := strategy.Parse([]byte(content))
		faults.Check("content", err)
		return content, faults.Err()
	case name != document.Policies && name != document.Trial && name != document.Thresholds:
		return content, nil
	}
	if name == document.Thresholds {
		return checkThresholds(content)
	}
	set, err := policy.Read([]byte(content))
	if err != nil {
		return "", rpc.InvalidArgument("content", err.Error())
	}
	var faults rpc.Violations
	for _, f := range policy.Validate(set) {
		faults.Add("content."+f.Path, fmt.Sprintf("line %d: %s", policy.Line([]byte(content), f.Path), f.Text))
	}
	if err := faults.Err(); err != nil {
		return "", err
	}
	return encodeSet(asWritten(set))
}

func checkThresholds(content string) (string, error) {
	var set samplingv1.PolicySet
	if err := protojson.Unmarshal([]byte(content), &set); err != nil {
		return "", rpc.InvalidArgument("content", err.Error())
	}
	var faults rpc.Violations
	for i, t := range set.GetThresholds() {
		_, err := threshold.Parse(t.GetThreshold())
		faults.Check(fmt.Sprintf("content.thresholds[%d].threshold", i), err)
	}
	if err := faults.Err(); err != nil {
		return "", err
	}
	return encodeSet(&samplingv1.PolicySet{Thresholds: set.GetThresholds()})
}
