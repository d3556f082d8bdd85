package kube

import (
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	// A container with minRestarts restarts, the last within backOffReset, is in a crash loop even while it
	// runs. The kubelet resets its back-off after that time.
	minRestarts  = 2
	backOffReset = 10 * time.Minute
)

type containerStatus struct {
	Name             string
	RestartCount     int32
	State, LastState struct {
		Waiting    struct{ Reason, Message string }
		Running    struct{ StartedAt time.Time }
		Terminated struct{ FinishedAt time.Time }
	}
}

func (p pod) containers() []containerStatus {
	return slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses)
}

// active reports whether the containers of p run or will run.
func (p pod) active() bool {
	return !p.terminating() && p.Status.Phase != "Failed" && p.Status.Phase != "Succeeded"
}

// crashLooping reports whether the kubelet keeps restarting a container of p.
func (p pod) crashLooping() bool {
	for _, c := range p.containers() {
		restartedRecently := time.Since(c.LastState.Terminated.FinishedAt) < backOffReset
		if c.State.Waiting.Reason == "CrashLoopBackOff" || c.RestartCount >= minRestarts && restartedRecently {
			return true
		}
	}
	return false
}

// restarts returns the highest restart count of the containers of p.
func (p pod) restarts() (n int32) {
	for _, c := range p.containers() {
		n = max(n, c.RestartCount)
	}
	return n
}

// startedSince reports whether a running container of p started at or after t.
func (p pod) startedSince(t time.Time) bool {
	for _, c := range p.containers() {
		if !c.State.Running.StartedAt.Before(t.Truncate(time.Second)) {
			return true
		}
	}
	return false
}

// startFailure returns why the containers of p do not start or keep running, or "".
func (p pod) startFailure() string {
	if p.crashLooping() {
		return fmt.Sprintf("the kubelet is already restarting the containers of %s", p.ref())
	}

	for _, c := range p.Status.Conditions {
		if c.Type == "PodScheduled" && c.Reason == "Unschedulable" {
			return fmt.Sprintf("%s cannot be scheduled", p.ref())
		}
	}

	for _, c := range p.containers() {
		switch reason := c.State.Waiting.Reason; reason {
		case "ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull":
			return fmt.Sprintf("an image of %s cannot be pulled", p.ref())
		case "CreateContainerConfigError", "CreateContainerError", "RunContainerError":
			return fmt.Sprintf("a container of %s cannot be configured or started (%s)", p.ref(), reason)
		}
	}
	return ""
}

// startFailure returns why pods of w cannot be created, or do not start or keep running, or "".
func (c *cluster) startFailure(ctx context.Context, w *workload) (string, error) {
	for _, condition := range w.Status.Conditions {
		if condition.Type == "ReplicaFailure" && condition.Status == "True" {
			return fmt.Sprintf("the pods of %s cannot be created", w.ref()), nil
		}
	}

	pods, err := c.podsOf(ctx, w)
	for _, p := range filter(pods, pod.active) {
		if failure := p.startFailure(); failure != "" {
			return failure, nil
		}
	}
	return "", err
}
