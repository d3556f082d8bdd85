package watermark

import (
	"maps"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

const (
	// replicaTimeout is how long a replica of a Triflow service may miss reports, while another one
	// reports, before it is removed.
	replicaTimeout = int64(30 * time.Second)
	// reportTimeout is the time without reports after which a signal's consumer is considered down.
	reportTimeout = int64(5 * time.Second)
	// maxHold is how long data queued for a consumer that is down delays the other signals.
	maxHold = int64(5 * time.Minute)
)

// ingester is the last report of an ingestion instance.
type ingester struct {
	at     int64
	report *anomalyv1.ReportBacklogRequest
}

// consumer is the state of one replica that processes a signal.
type consumer struct {
	at       int64 // last report
	pending  bool
	frontier int64
	// delivered is the receive time before which ingestion had no unacknowledged batches at the last
	// report. It applies to the next report, the first one known to be built afterward.
	delivered int64
}

// queues tracks the data that is queued inside Triflow.
type queues struct {
	started   int64
	ingesters map[string]ingester
	consumers map[handoffv1.Signal]map[string]consumer
}

func (q *queues) addBacklog(now int64, in *anomalyv1.ReportBacklogRequest) {
	q.ingesters[in.GetSource()] = ingester{now, in}
	maps.DeleteFunc(q.ingesters, func(_ string, i ingester) bool { return now-i.at > replicaTimeout })
}

func (q *queues) addProgress(now int64, in *anomalyv1.ReportProgressRequest) {
	replicas, accepted := q.consumers[in.GetSignal()], unixNano(in.GetLastReceiveTime())
	previous := replicas[in.GetSource()]
	c := consumer{at: now, frontier: max(accepted, previous.frontier, previous.delivered)}
	c.delivered, _ = q.delivered(in.GetSignal(), accepted)
	if pending := in.GetPendingReceiveTime(); pending != nil {
		c.pending, c.frontier = true, min(c.frontier, unixNano(pending)-1)
	}

	replicas[in.GetSource()] = c
	maps.DeleteFunc(replicas, func(_ string, c consumer) bool { return now-c.at > replicaTimeout })
}

// delivered returns the receive time up to which ingestion holds nothing for a consumer that has
// accepted the batches received up to accepted, and whether it holds anything.
func (q *queues) delivered(signal handoffv1.Signal, accepted int64) (until int64, queued bool) {
	if len(q.ingesters) == 0 {
		return 0, true
	}

	until = math.MaxInt64
	for _, i := range q.ingesters {
		until = min(until, i.at)
		for _, b := range i.report.GetBacklogs() {
			last := unixNano(b.GetLastReceiveTime())
			if b.GetSignal() == signal && (last == 0 || last > accepted) {
				until, queued = min(until, max(0, unixNano(b.GetReceiveTime())-1)), true
			}
		}
	}
	return until, queued
}

// frontier returns the frontier of a signal, or 0 if no consumer has reported.
func (q *queues) frontier(now int64, signal handoffv1.Signal) int64 {
	if len(q.consumers[signal]) == 0 {
		return 0
	}

	frontier := now
	for _, c := range q.consumers[signal] {
		frontier = min(frontier, c.frontier)
	}
	return frontier
}

// frontiers returns the frontier of each signal, and the lowest among those that may have queued data
// and have been down for at most hold.
func (q *queues) frontiers(now, hold int64) (bySignal map[handoffv1.Signal]int64, lowest int64) {
	bySignal = map[handoffv1.Signal]int64{}
	lowest = now
	for signal, replicas := range q.consumers {
		frontier := q.frontier(now, signal)
		reported := q.started

		_, queued := q.delivered(signal, 0)
		for _, c := range replicas {
			reported = max(reported, c.at)
			queued = queued || c.pending
		}

		bySignal[signal] = frontier

		down := now - reported
		isHeld := queued && down <= hold
		if down <= reportTimeout || isHeld {
			lowest = min(lowest, frontier)
		}
	}
	return bySignal, lowest
}

func unixNano(t *timestamppb.Timestamp) int64 { return t.AsTime().UnixNano() }
