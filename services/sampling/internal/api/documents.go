package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/adaptive"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/fleet"
	"github.com/triflow/triflow/services/sampling/internal/fsm"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
	"github.com/triflow/triflow/services/sampling/internal/remote"
	"github.com/triflow/triflow/services/sampling/internal/strategy"
)

// GetDocument returns one version of a document.
func (s *Server) GetDocument(ctx context.Context, in *samplingv1.GetDocumentRequest) (*samplingv1.GetDocumentResponse, error) {
	d, err := s.get(ctx, in.GetName(), in.GetVersion())
	return &samplingv1.GetDocumentResponse{Document: d}, err
}

// ListDocuments returns the metadata of the documents with a name prefix.
func (s *Server) ListDocuments(ctx context.Context, in *samplingv1.ListDocumentsRequest) (*samplingv1.ListDocumentsResponse, error) {
	list, err := readDocuments(ctx, s, func(d *document.State) ([]*samplingv1.Document, error) { return d.List(in.GetPrefix()), nil })
	list = slices.DeleteFunc(list, func(d *samplingv1.Document) bool { return isHidden(ctx, d) })
	return &samplingv1.ListDocumentsResponse{Documents: list}, err
}

// ListDocumentVersions returns the metadata of a document's versions, newest first.
func (s *Server) ListDocumentVersions(ctx context.Context, in *samplingv1.ListDocumentVersionsRequest) (*samplingv1.ListDocumentVersionsResponse, error) {
	list, err := readDocuments(ctx, s, func(d *document.State) ([]*samplingv1.Document, error) { return d.Versions(in.GetName()) })
	return &samplingv1.ListDocumentVersionsResponse{Versions: list}, err
}

// DiffDocument returns a unified diff, by default between the last two versions.
func (s *Server) DiffDocument(ctx context.Context, in *samplingv1.DiffDocumentRequest) (*samplingv1.DiffDocumentResponse, error) {
	if needsRedaction(ctx, in.GetName()) {
		return nil, status.Error(codes.PermissionDenied, "comparing the versions of this document requires the operate role")
	}

	to, err := s.get(ctx, in.GetName(), in.GetToVersion())
	if err != nil {
		return nil, err
	}

	from := &samplingv1.Document{} // the first version is compared with an empty document
	if number := in.GetFromVersion(); number > 0 || to.GetVersion() > 1 {
		if number == 0 {
			number = to.GetVersion() - 1
		}
		if from, err = s.get(ctx, in.GetName(), number); err != nil {
			return nil, err
		}
	}

	label := func(d *samplingv1.Document) string { return fmt.Sprintf("%s version %d", in.GetName(), d.GetVersion()) }
	diff := udiff.Unified(label(from), label(to), cmp.Or(from.GetSource(), from.GetContent()), cmp.Or(to.GetSource(), to.GetContent()))
	return &samplingv1.DiffDocumentResponse{Diff: diff}, nil
}

// UpdateDocument validates and stores a new version if the etag matches.
func (s *Server) UpdateDocument(ctx context.Context, in *samplingv1.UpdateDocumentRequest) (*samplingv1.UpdateDocumentResponse, error) {
	content, err := normalizeContent(in.GetName(), in.GetContent())
	if err != nil {
		return nil, err
	}

	if err := checkDropsAll(in.GetName(), content, in); err != nil {
		return nil, err
	}

	// A follower forwards the submitted text, from which the leader derives the same command.
	command := proto.CloneOf(in)
	command.Content = content
	command.Source = ""

	if hasSource(in.GetName()) && in.GetContent() != content {
		command.Source = in.GetContent()
	}

	forwardOriginal := func(peer *peerClient, ctx context.Context, _ *samplingv1.UpdateDocumentRequest, opts ...grpc.CallOption) (*samplingv1.UpdateDocumentResponse, error) {
		return peer.UpdateDocument(ctx, in, opts...)
	}

	return commitOrForward(ctx, s, command, forwardOriginal)
}

// DeleteDocument deletes a document if the etag matches.
func (s *Server) DeleteDocument(ctx context.Context, in *samplingv1.DeleteDocumentRequest) (*samplingv1.DeleteDocumentResponse, error) {
	return commitOrForward(ctx, s, in, (*peerClient).DeleteDocument)
}

// RollbackDocument stores the content of an earlier version as a new version, if it is still valid.
func (s *Server) RollbackDocument(ctx context.Context, in *samplingv1.RollbackDocumentRequest) (*samplingv1.RollbackDocumentResponse, error) {
	// A follower may not have the version yet. The leader repeats this check and reports a missing one.
	old, err := readDocuments(ctx, s, func(d *document.State) (*samplingv1.Document, error) { return d.Get(in.GetName(), in.GetVersion()) })
	if err == nil && !old.GetDeleted() {
		if _, err := normalizeContent(in.GetName(), old.GetContent()); err != nil {
			return nil, err
		}
		if err := checkDropsAll(in.GetName(), old.GetContent(), in); err != nil {
			return nil, err
		}
	}
	return commitOrForward(ctx, s, in, (*peerClient).RollbackDocument)
}

// WatchDocuments streams document changes. A slow watcher skips intermediate versions.
func (s *Server) WatchDocuments(in *samplingv1.WatchDocumentsRequest, to grpc.ServerStreamingServer[samplingv1.WatchDocumentsResponse]) error {
	if !s.primary.FSM.Initialized() {
		return notCaughtUp()
	}

	seen := map[string]uint64{}
	for {
		changes, updated := s.primary.FSM.DocumentChanges(tenant.FromContext(to.Context()), in.GetPrefix(), seen)
		for _, d := range changes {
			if isHidden(to.Context(), d) {
				continue
			}
			if err := to.Send(&samplingv1.WatchDocumentsResponse{Document: redact(to.Context(), d)}); err != nil {
				return err
			}
		}

		select {
		case <-updated:
		case <-to.Context().Done():
			return toStatus(to.Context().Err())
		case <-s.primary.Stopped():
			return toStatus(raftgroup.ErrStopped)
		}
	}
}

// ExportDocuments omits internal owners, which are not valid tenants, and computed documents.
func (s *Server) ExportDocuments(context.Context, *samplingv1.ExportDocumentsRequest) (*samplingv1.ExportDocumentsResponse, error) {
	if !s.primary.FSM.Initialized() {
		return nil, notCaughtUp()
	}

	computed := []string{document.Thresholds, remote.ProbabilitiesDocument, adaptive.ShadowCountsDocument}
	out := new(samplingv1.ExportDocumentsResponse)
	for _, owner := range s.primary.FSM.DocumentOwners() {
		for _, d := range s.primary.FSM.Documents(owner, "") {
			if tenant.Validate(owner) == nil && !slices.Contains(computed, d.GetName()) {
				out.Documents = append(out.Documents, &samplingv1.TenantDocument{Tenant: owner, Document: d})
			}
		}
	}
	return out, nil
}

func (s *Server) get(ctx context.Context, name string, version uint64) (*samplingv1.Document, error) {
	d, err := readDocuments(ctx, s, func(d *document.State) (*samplingv1.Document, error) { return d.Get(name, version) })
	if err != nil {
		return nil, err
	}
	return redact(ctx, withSource(d)), nil
}

// needsRedaction reports whether a document may contain secrets that the caller must not read. Only
// the formats of sampling settings are known to have no secrets.
func needsRedaction(ctx context.Context, name string) bool {
	public := []string{document.Policies, document.Shadow, document.Thresholds, policy.BoostDocument, remote.SettingsDocument}
	return auth.NeedsRedaction(ctx) && !slices.Contains(public, name)
}

// isHidden reports whether lists and watches omit d. The gateway rejects requests that name it.
func isHidden(ctx context.Context, d *samplingv1.Document) bool {
	return tenant.IsClusterDocument(tenant.FromContext(ctx), d.GetName()) && !tenant.HasClusterAccess(ctx)
}

// redact returns d, or a copy without its content if the caller must not read it.
func redact(ctx context.Context, d *samplingv1.Document) *samplingv1.Document {
	if d.GetContent() == "" || !needsRedaction(ctx, d.GetName()) {
		return d
	}

	d = proto.CloneOf(d)
	d.Content = document.Redacted + "\n"
	return d
}

// readDocuments reads local state. It fails until the replica has applied the initial policies, to
// avoid reporting existing documents as missing.
func readDocuments[T any](ctx context.Context, s *Server, find func(*document.State) (T, error)) (T, error) {
	if !s.primary.FSM.Initialized() {
		var none T
		return none, notCaughtUp()
	}

	found, err := fsm.ReadDocuments(s.primary.FSM, tenant.FromContext(ctx), find)
	return found, toStatus(err)
}

func notCaughtUp() error {
	return rpc.Unavailable(retryAfter, raftgroup.ErrNoPolicies.Error())
}

// commitOrForward validates a request and commits it, or forwards it to the leader.
func commitOrForward[In, Out proto.Message](ctx context.Context, s *Server, in In, call func(*peerClient, context.Context, In, ...grpc.CallOption) (Out, error)) (Out, error) {
	var none Out
	if err := validateChange(in); err != nil {
		return none, err
	}

	result, err := s.documents(ctx).Change(in)
	if errors.Is(err, raftgroup.ErrNotLeader) {
		return forward(ctx, s, s.primary, in, call)
	}
	if err != nil {
		return none, toStatus(err)
	}

	out, ok := result.Response.(Out)
	if !ok {
		return none, toStatus(fmt.Errorf("request %T produced unexpected response %T", in, result.Response))
	}
	return out, nil
}

func validateChange(in proto.Message) error {
	var violations rpc.Violations
	for _, f := range document.Validate(in) {
		violations.Add(f.Path, f.Text)
	}
	return violations.Err()
}

// normalizeContent validates documents with a known format and returns the content to store.
func normalizeContent(name, content string) (string, error) {
	switch {
	case document.IsRedacted(content):
		return "", rpc.InvalidArgument("content", "is a redacted copy; read the document with the operate role")
	case strings.HasPrefix(name, fleet.Prefix):
		var violations rpc.Violations
		violations.Check("content", fleet.Validate(name, content))
		return content, violations.Err()
	case name == remote.SettingsDocument:
		var violations rpc.Violations
		_, err := strategy.Parse([]byte(content))
		violations.Check("content", err)
		return content, violations.Err()
	case name == document.Thresholds:
		return normalizeThresholds(content)
	case name != document.Policies && name != document.Shadow && name != policy.BoostDocument:
		return content, nil
	}

	set, err := policy.Read([]byte(content))
	if err != nil {
		return "", rpc.InvalidArgument("content", err.Error())
	}
	var violations rpc.Violations
	for _, f := range policy.Validate(set) {
		violations.Add("content."+f.Path, fmt.Sprintf("line %d: %s", policy.Line([]byte(content), f.Path), f.Text))
	}
	if err := violations.Err(); err != nil {
		return "", err
	}
	if name == policy.BoostDocument {
		return normalizeBoosts(set.GetPolicies())
	}
	return fsm.EncodePolicySet(withoutOutputFields(set))
}

func normalizeBoosts(boosts []*samplingv1.Policy) (string, error) {
	for i, p := range boosts {
		if !policy.IsBoost(p) {
			return "", rpc.InvalidArgument(fmt.Sprintf("content.policies[%d]", i),
				"must have service, always, ratio, expire_time and a name that starts with "+policy.BoostPrefix)
		}
	}
	return fsm.EncodePolicySet(&samplingv1.PolicySet{Policies: boosts})
}

func normalizeThresholds(content string) (string, error) {
	var set samplingv1.PolicySet
	if err := protojson.Unmarshal([]byte(content), &set); err != nil {
		return "", rpc.InvalidArgument("content", err.Error())
	}
	var violations rpc.Violations
	for i, t := range set.GetThresholds() {
		_, err := threshold.Parse(t.GetThreshold())
		violations.Check(fmt.Sprintf("content.thresholds[%d].threshold", i), err)
	}
	if err := violations.Err(); err != nil {
		return "", err
	}
	return fsm.EncodePolicySet(&samplingv1.PolicySet{Thresholds: set.GetThresholds()})
}
