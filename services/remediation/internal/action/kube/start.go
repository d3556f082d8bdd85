package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/client-go/rest"

	"github.com/triflow/triflow/services/remediation/internal/action"
)

// retryPeriod is how long an error that may be temporary must last until it counts as definite. The kubelet
// makes four attempts to pull an image in that time.
const retryPeriod = 2 * time.Minute

// checkStart returns action.ErrCannotStart if the pods that a step has given to w definitely cannot start.
func (c *cluster) checkStart(ctx context.Context, call action.Call, w *workload) error {
	if !w.observed() {
		return nil
	}

	s, err := c.stateOf(ctx, w)
	if err != nil {
		return err
	}

	since := call.Plan.GetStartTime().AsTime()
	if reason := s.startError(since); reason != "" {
		return fmt.Errorf("%w: %s", action.ErrCannotStart, reason)
	}

	// Only Events report a missing volume, or a pod that a StatefulSet or DaemonSet cannot create.
	pending, isPending := first(s.newPods(since), func(p pod) bool { return p.Status.Phase == "Pending" })
	if !isPending && len(s.pods) >= int(w.replicas().desired) {
		return nil
	}

	refs := referencesOf(w, w.Spec.Template)
	objects, err := c.getReferents(ctx, w.Namespace, refs)
	if reason := objects.missing(refs); reason != "" {
		return fmt.Errorf("%w: %s", action.ErrCannotStart, reason)
	}
	if err != nil || !isPending {
		return err
	}
	return c.checkMounts(ctx, pending)
}

// checkMounts returns action.ErrCannotStart if the kubelet has reported that the source of a volume of p does not
// exist. That covers Secrets, which Triflow cannot read. It returns nil if the role does not allow listing Events.
func (c *cluster) checkMounts(ctx context.Context, p pod) error {
	// Later errors only repeat the first one for each volume.
	const maxEvents = 50

	// An init container that runs shows that the volumes have been mounted since.
	if findCondition(p.Status.Conditions, "PodReadyToStartContainers").Status == "True" {
		return nil
	}

	var events struct{ Items []struct{ Message string } }

	err := c.do(ctx, http.MethodGet, ref{Kind: kindEvent, Namespace: p.Metadata.Namespace}, &events, func(req *rest.Request) {
		req.Param("fieldSelector", "reason=FailedMount,involvedObject.uid="+string(p.Metadata.UID))
		req.Param("limit", strconv.Itoa(maxEvents))
	})
	if errors.Is(err, action.ErrRefused) {
		return nil
	}

	for _, e := range events.Items {
		if missing := missingSource.FindString(e.Message); missing != "" {
			return fmt.Errorf("%w: a volume of %s cannot be mounted: %s", action.ErrCannotStart, p.ref(), missing)
		}
	}
	return err
}

// missingSource matches the kubelet's errors for a volume whose object or key does not exist.
var missingSource = regexp.MustCompile(`(?:secret|configmap) "[^"]+" not found|references non-existent (?:secret|config) key: \S+`)

// startError returns why the current revision definitely cannot start pods, or "". It ignores pods and
// conditions from before a given time. A crash is not definite, because a dependency may be down, and neither
// is a pod that awaits a node.
func (s workloadState) startError(since time.Time) string {
	since = since.Truncate(time.Second)

	lastProgress := since
	for _, p := range s.newPods(since) {
		if reason := p.startError(s.now); reason != "" {
			return reason
		}

		lastProgress = later(lastProgress, p.Metadata.CreationTimestamp)
	}

	// The condition of a Deployment can be that of an old ReplicaSet.
	if failure := findCondition(s.current().conditions, "ReplicaFailure"); failure.Status == "True" && failure.Reason == "FailedCreate" {
		// The removal of old pods releases quota.
		isRejection := strings.Contains(failure.Message, "is forbidden") && !strings.Contains(failure.Message, "quota")
		isNew := !failure.LastTransitionTime.Before(since)
		hasLasted := s.now.Sub(later(lastProgress, failure.LastTransitionTime)) > retryPeriod
		if isRejection && isNew || hasLasted {
			return fmt.Sprintf("the pods of %s cannot be created: %s", s.ref(), failure.Message)
		}
	}

	progressing := findCondition(s.Status.Conditions, "Progressing")
	if progressing.Reason == "ProgressDeadlineExceeded" && progressing.LastUpdateTime.After(since) {
		return fmt.Sprintf("%s has exceeded its progress deadline", s.ref())
	}
	return ""
}

// startError returns why a container of p definitely cannot start, or "".
func (p pod) startError(now time.Time) string {
	hasLasted := now.Sub(p.Metadata.CreationTimestamp) > retryPeriod

	for _, c := range p.containers() {
		waiting := c.State.Waiting
		description := fmt.Sprintf("container %s of %s is in %s", c.Name, p.ref(), waiting.Reason)

		// The messages of registries and runtimes are omitted, because they can contain signed URLs and commands.
		switch waiting.Reason {
		case "InvalidImageName", "ErrImageNeverPull":
			return description
		case "CreateContainerConfigError":
			if hasLasted || containsAny(waiting.Message, "not found", "couldn't find key", "runAsNonRoot") {
				return description + ": " + waiting.Message
			}
		case "ErrImagePull", "ImagePullBackOff":
			if containsAny(waiting.Message, ": not found", "manifest unknown") {
				return description + ": the image does not exist"
			}
			if hasLasted {
				return description
			}
		case "CreateContainerError", "RunContainerError":
			if hasLasted {
				return description
			}
		}
	}
	return ""
}

func containsAny(s string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(s, part) })
}
