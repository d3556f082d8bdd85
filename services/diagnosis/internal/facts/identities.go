package facts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// identityPeriod is the telemetry from which Identities builds the table.
const identityPeriod = 15 * time.Minute

// identityTable is an identity table as its readers need it.
type identityTable struct {
	identities []*diagnosisv1.Identity
	// sightings is the result of Reader.Sightings.
	sightings map[string]Sighting
}

// Sighting says how an entity appears in the telemetry.
type Sighting struct {
	// FirstWindow is the end of the entity's first window in the period of the table, in Unix milliseconds. It is 0 for an entity
	// that only links name.
	FirstWindow int64
	// PeerIDs has the other IDs that client spans, and therefore the service graph, give the entity. Entities can share one.
	PeerIDs []string
}

// Identities returns the identity table at a time, or at the latest telemetry if that time is zero. The latest table of a
// large system may be some minutes old, but has the current links. The caller must not modify the result.
func (r *Reader) Identities(ctx context.Context, end time.Time) ([]*diagnosisv1.Identity, error) {
	if end.IsZero() {
		table, err := r.latestTable(ctx)
		return table.identities, err
	}

	table, err := r.readIdentities(ctx, end)

	return table.identities, err
}

// Sightings returns the entities of the latest table, by ID. The caller must not modify the result.
func (r *Reader) Sightings(ctx context.Context) (map[string]Sighting, error) {
	table, err := r.latestTable(ctx)
	return table.sightings, err
}

func (r *Reader) latestTable(ctx context.Context) (identityTable, error) {
	links, err := r.deps.Store.Links(tenant.FromContext(ctx))
	if err != nil {
		return identityTable{}, status.Errorf(codes.Internal, "read identity links: %v", err)
	}

	return r.latest.get(ctx, links)
}

func (r *Reader) readIdentities(ctx context.Context, end time.Time) (out identityTable, err error) {
	err = r.run(ctx, func(ctx context.Context, in *reading) error {
		table, err := in.readTable(ctx, end)
		if err != nil {
			return err
		}

		sightings := in.sightings(table)
		out.sightings = map[string]Sighting{}

		for _, e := range table.Entities() {
			out.identities = append(out.identities, identityToProto(e))
			out.sightings[e.ID()] = sightings[e]
		}
		return nil
	})

	slices.SortFunc(out.identities, func(a, b *diagnosisv1.Identity) int { return cmp.Compare(a.GetId(), b.GetId()) })

	return out, err
}

// sightings returns the entities that have sent telemetry or have been called.
func (in *reading) sightings(table *identity.Table) map[*identity.Entity]Sighting {
	all := map[*identity.Entity]Sighting{}

	observe := func(e *identity.Entity, window int64, peerID string) {
		if e == nil {
			return
		}

		s := all[e]
		s.FirstWindow = min(cmp.Or(s.FirstWindow, window), window)

		if peerID != "" && peerID != e.ID() && !slices.Contains(s.PeerIDs, peerID) {
			s.PeerIDs = append(s.PeerIDs, peerID)
		}

		all[e] = s
	}

	for _, s := range in.Senders {
		if len(s.Windows) > 0 {
			observe(table.Sender(s.Service.ID(), s.Replica()), s.Windows[0], "")
		}
	}

	for _, r := range in.Rows {
		observe(table.Sender(r.Service, r.Replica), r.First, "")

		if r.Callee.Service == "" {
			observe(table.Callee(&r.Key), r.First, r.Peer.ID)
		} else {
			observe(table.Callee(&r.Key), r.First, "")
		}
	}

	return all
}

func (in *reading) readTable(ctx context.Context, end time.Time) (*identity.Table, error) {
	stored, err := in.readExtent(ctx)
	if err != nil {
		return nil, err
	}

	end = cmp.Or(end, time.UnixMilli(in.hull(stored).End))
	in.Period = align(summary.Range{Start: end.Add(-identityPeriod).UnixMilli(), End: end.UnixMilli()})

	if in.Rows, err = in.readRows(ctx, summary.Ranges{in.Period}); err != nil {
		return nil, err
	}
	if err := in.readSenders(ctx); err != nil {
		return nil, err
	}

	return in.identify()
}

func (in *reading) identify() (*identity.Table, error) {
	stored, err := in.Store.Links(in.tenant)
	if err != nil {
		return nil, fmt.Errorf("read identity links: %w", err)
	}

	var links []identity.Link

	for _, from := range slices.Sorted(maps.Keys(in.Aliases)) {
		links = append(links, identity.Link{Kind: identity.Alias, From: from, To: in.Aliases[from], Evidence: "Declared in the knowledge base."})
	}

	for _, l := range stored {
		links = append(links, identity.Link{Kind: identity.LinkKind(l.GetKind()), From: l.GetFrom(), To: l.GetTo(), Evidence: l.GetEvidence()})
	}

	var senders []identity.Sender
	for _, s := range in.Senders {
		senders = append(senders, s.Sender)
	}

	return identity.New(senders, slices.Concat(in.Rows, in.BaselineRows), links), nil
}

func (in *reading) remember(links []identity.Link) error {
	for _, l := range links {
		link := &diagnosisv1.IdentityLink{Kind: diagnosisv1.IdentityLinkKind(l.Kind), From: l.From, To: l.To, Evidence: l.Evidence}
		if err := in.Store.AddLink(in.tenant, link); err != nil {
			return err
		}
	}

	return nil
}

func identityToProto(e *identity.Entity) *diagnosisv1.Identity {
	out := &diagnosisv1.Identity{Id: e.ID(), Name: e.Label, Replicas: slices.Sorted(maps.Keys(e.Replicas))}

	for _, alias := range slices.Sorted(maps.Keys(e.Aliases)) {
		out.Aliases = append(out.Aliases, &diagnosisv1.Relation{Name: alias, Evidence: e.Aliases[alias]})
	}

	for _, call := range e.UnaddressedCalls {
		out.UnaddressedCalls = append(out.UnaddressedCalls, &diagnosisv1.UnaddressedCall{ClientId: call.CallerID, ServerId: call.PeerID})
	}

	for _, target := range slices.SortedFunc(maps.Keys(e.Dependencies), identity.Compare) {
		out.Dependencies = append(out.Dependencies, &diagnosisv1.Relation{Name: target.Label, Evidence: e.Dependencies[target]})
	}

	return out
}
