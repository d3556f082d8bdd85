package spancount

import (
	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxServiceIDBytes is the length above which a service is counted as spanseries.Overflow.
const maxServiceIDBytes = 1024

// describe returns the fields of a span's operation. end is 0 if the span's end time is unusable.
func (x *Extractor) describe(r *Request, in *otlp.Span, end uint64, t *traits) operationFields {
	res, keys := r.Resources[in.Resource], x.resources[in.Resource]
	f := operationFields{
		Tenant: r.Tenant, TenantKey: keys.tenant, Service: res.ServiceID, ServiceKey: keys.service, Name: string(t.name),
		Instance: truncate.Valid(res.Instance, maxLabelBytes), Version: truncate.Valid(res.Version, maxLabelBytes),
		Process: t.process, Identity: combine(keys.service, uint64(t.process)<<8|uint64(in.Kind)),
		Role: t.Role, Messaging: t.Operation, Outcome: t.Outcome, Purpose: t.Purpose, Canceled: t.Canceled,
		Handling: t.Handling, LacksProtocol: t.LacksProtocol, IsBatch: t.IsBatch, EmptyBatch: t.emptyBatch,
		PeerKind: t.Peer.Kind, Peer: string(t.Peer.AppendName(nil)), PeerID: res.ResolvePeer(t.Peer).ID(),
		Replica: res.Replica(), Address: addressOf(&t.Peer),
	}
	if int(in.Kind) < len(spanKinds) {
		f.Kind = in.Kind
	}
	if int(in.Status) < len(statusCodes) {
		f.Status = in.Status
	}
	if host := t.Peer; host.Port != 0 {
		host.Port = 0
		f.PeerHost = res.ResolvePeer(host).ID()
	}

	switch {
	case in.End == 0:
		f.Unusable = ReasonNoEndTime
	case end == 0:
		f.Unusable = ReasonFuture
	}
	x.limit(&f, end)

	if name := string(t.graphQL); name != "" && x.limiter.admit(hash(f.ServiceKey, "graphql"), hash(0, name), end, x.limits.Operations) {
		f.GraphQL = name
	}

	f.Resource.Service = entity.ParseService(f.Service)
	if f.Service == res.ServiceID && x.limiter.admit(hash(f.ServiceKey, "resources"), keys.all, end, maxResources) {
		f.Resource = res.Truncated()
	}
	return f
}

// limit replaces the labels that exceed a limit at the given event time.
func (x *Extractor) limit(f *operationFields, at uint64) {
	overflow := func(labels ...*string) {
		for _, label := range labels {
			if *label != "" {
				*label, f.Overflow = spanseries.Overflow, true
			}
		}
	}
	admit := func(set string, label *string, limit int) {
		if *label != "" && !x.limiter.admit(hash(f.ServiceKey, set), hash(0, *label), at, limit) {
			overflow(label)
		}
	}
	if len(f.Service) > maxServiceIDBytes || !x.limiter.admit(f.TenantKey, f.ServiceKey, at, x.limits.Services) {
		overflow(&f.Service, &f.Instance, &f.Replica, &f.Version, &f.Name)
		return
	}
	admit("instances", &f.Instance, maxInstances)
	admit("replicas", &f.Replica, maxInstances)
	admit("versions", &f.Version, maxVersions)
	if tree.Kind(f.Kind).Receives() {
		admit("requests", &f.Name, x.limits.Operations)
	} else {
		admit("spans", &f.Name, x.limits.Operations)
	}
	// The status is not part of the key, so the first error of an operation keeps its name.
	series := hash(f.ServiceKey, f.Version, f.Name, spanKinds[f.Kind])
	if !x.limiter.admitShared(f.TenantKey, f.ServiceKey, series, at, x.limits.Series, x.limits.Services) {
		overflow(&f.Name)
	}
}
