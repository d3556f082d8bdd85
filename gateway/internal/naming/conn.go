package naming

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/entity/names"
	"github.com/triflow/triflow/pkg/rpc"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// allowUnknownHint ends the violations that a user can override.
const allowUnknownHint = " (allow_unknown accepts the name as it is)"

// Conn resolves the names in each request, so that the services see only names and IDs. It modifies the request.
// An unknown name is passed on unchanged, and so are all names while the entities cannot be listed.
type Conn struct {
	grpc.ClientConnInterface
	Directories *Directories
}

// Invoke implements grpc.ClientConnInterface.
func (c Conn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) (err error) {
	switch request := in.(type) {
	case *diagnosisv1.CreateMuteRequest:
		err = c.resolveMute(ctx, request)
	case *diagnosisv1.CreateIdentityLinkRequest:
		defer c.Directories.expire(ctx)

		err = c.resolveLink(ctx, request)
	case *diagnosisv1.DeleteIdentityLinkRequest:
		defer c.Directories.expire(ctx)
	case *diagnosisv1.SubmitFeedbackRequest:
		c.resolveFeedback(ctx, request)
	case *diagnosisv1.DiffRequest:
		c.resolveFilters(ctx, request.ProtoReflect())

		if request.GetEnvironment() != "" {
			request.Environment = plainName(c.directory(ctx).Environments(), request.GetEnvironment())
		}
	case proto.Message:
		c.resolveFilters(ctx, request.ProtoReflect())
	}

	if err != nil {
		return err
	}

	if err := c.ClientConnInterface.Invoke(ctx, method, in, out, opts...); err != nil {
		return err
	}

	c.addRuleWarnings(ctx, in, out)

	return nil
}

// resolveFilters resolves the fields that select the data of a service or dependency.
func (c Conn) resolveFilters(ctx context.Context, request protoreflect.Message) {
	for _, name := range []protoreflect.Name{"service", "dependency", "owner"} {
		field := request.Descriptor().Fields().ByName(name)
		if field == nil || field.Kind() != protoreflect.StringKind || field.IsList() {
			continue
		}

		text := request.Get(field).String()
		isID := entity.ServiceName(text) != text

		if text == "" || isID || c.Directories.hasSeen(ctx, text) {
			continue
		}

		request.Set(field, protoreflect.ValueOfString(cmp.Or(c.directory(ctx).Resolve(text), text)))
	}
}

// directory returns the names of the context's tenant, or none if they cannot be read.
func (c Conn) directory(ctx context.Context) *names.Directory {
	d, err := c.Directories.current(ctx)
	if err != nil {
		return new(names.Directory)
	}

	return d
}

// causeOf returns the name or ID that incidents use for the entity that a text means, or else the text.
func causeOf(d *names.Directory, text string) string {
	if filter := d.Resolve(strings.TrimSpace(text)); filter != "" {
		return d.Canonical(filter)
	}

	return text
}

// checkSpelling rejects a stored name that would match nothing, unless the user has confirmed it.
func checkSpelling(violations *rpc.Violations, d *names.Directory, field, text string) {
	if err := d.CheckSpelling(strings.TrimSpace(text)); err != nil {
		violations.Add(field, err.Error()+allowUnknownHint)
	}
}

// resolveFeedback leaves the spelling to the diagnosis service, which knows the entities of the incident.
func (c Conn) resolveFeedback(ctx context.Context, in *diagnosisv1.SubmitFeedbackRequest) {
	if in.GetService() == "" && in.GetDependent() == "" {
		return
	}

	d := c.directory(ctx)
	in.Service = causeOf(d, in.GetService())
	in.Dependent = causeOf(d, in.GetDependent())
}

func (c Conn) resolveLink(ctx context.Context, in *diagnosisv1.CreateIdentityLinkRequest) error {
	link := in.GetLink()
	if link.GetFrom() == "" || link.GetTo() == "" {
		return nil
	}

	var violations rpc.Violations

	d := c.directory(ctx)
	if !in.GetAllowUnknown() {
		checkSpelling(&violations, d, "link.from", link.GetFrom())
		checkSpelling(&violations, d, "link.to", link.GetTo())
	}

	// The source of an alias keeps its own name, even if it is an alias already.
	from := strings.TrimSpace(link.GetFrom())
	if !d.IsAlias(from) {
		from = cmp.Or(d.Resolve(from), from)
	}

	to := causeOf(d, link.GetTo())
	if entity.MatchService(from, to) || entity.MatchService(to, from) {
		violations.Add("link.to", fmt.Sprintf("%q and %q are already the same entity", link.GetFrom(), link.GetTo()))
	}

	link.From = from
	link.To = to

	return violations.Err()
}
