package kube

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// dnsErrors is the symptom whose pattern matches the errors of DNS lookups.
const dnsErrors = "dns_errors"

// restart is a rollingRestart that is refused if it cannot help.
type restart struct{ rollingRestart }

func (r restart) plan(ctx context.Context, in planInput, s *workloadSnapshot) (*remediationv1.Step, error) {
	if obstacle := playbook.RestartObstacle(in.Incident, in.Cause); obstacle != "" {
		return nil, refused("a restart would not help: %s", obstacle)
	}

	const down = diagnosisv1.CauseKind_CAUSE_KIND_DOWN
	isDown := in.Cause.GetKind() == down || in.Cause.GetMechanism() == down
	if isDown && in.workload.allReady() {
		if err := r.checkRouting(ctx, in); err != nil {
			return nil, err
		}

		// The name of a ready pod has a record, so the fault is in the resolver or the caller.
		if knowledge.Default().Symptom(dnsErrors).Text.MatchString(in.Cause.GetErrorText()) {
			return nil, refused("a restart would not help: the pods of %s are ready, and its callers fail in their DNS lookups", in.workload.ref())
		}
	}
	return r.rollingRestart.plan(ctx, in, s)
}

func (r restart) check(ctx context.Context, w *workload, value string) (*remediationv1.BlastRadius, error) {
	failure, err := r.startFailure(ctx, w)
	if err != nil {
		return nil, err
	}
	if w.replicas().desired == 0 {
		failure = fmt.Sprintf("%s has no replicas", w.ref())
	}
	if failure != "" {
		return nil, refused("a restart would not help: %s", failure)
	}
	return r.rollingRestart.check(ctx, w, value)
}

// checkRouting returns an error if a Service with the name of the workload or of the cause has no endpoint for
// the pods. A wrong selector leaves only the name to connect a Service with them.
func (r restart) checkRouting(ctx context.Context, in planInput) error {
	w := in.workload
	for _, name := range sets.List(sets.New(w.Name, serviceName(in.Cause))) {
		service, err := r.findService(ctx, w.Namespace, name)
		if err != nil {
			return err
		}
		if service == nil || service.Spec["selector"] == nil {
			continue // its endpoints are not derived from pods
		}

		if !selects(service.Spec, w) || !resolvesPort(service.Spec, w) {
			return refused("a restart would not help: the pods of %s are ready, but %s has no endpoint for them; check its selector and ports",
				w.ref(), service.ref())
		}
	}
	return nil
}

// resolvesPort reports whether a target port of a Service is a number or the name of a container port of w,
// or the Service has no ports.
func resolvesPort(spec map[string]any, w *workload) bool {
	var names []any
	for _, container := range w.Spec.Template.containers() {
		for _, port := range items(container, "ports") {
			names = append(names, port["name"])
		}
	}

	ports := items(spec, "ports")
	for _, port := range ports {
		if _, isName := port["targetPort"].(string); !isName || slices.Contains(names, port["targetPort"]) {
			return true
		}
	}
	return len(ports) == 0
}
