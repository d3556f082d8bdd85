package cases

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// clusterCase is a sampling case that runs on several nodes.
type clusterCase struct {
	Signal string
	Input  struct{ Steps []json.RawMessage }
	Expect expect

	binary, dir string
	clickhouse  string // URL of the database that the nodes share
	config      config
	nodes       []*node

	mu         sync.Mutex                 // guards the fields below
	sent       map[int]map[int]bool       // span numbers by trace number
	observed   map[string]string          // decision fingerprint by trace ID
	violations []error                    // decisions that changed
	history    []porcupine.Operation      // concurrent Decide calls
	padded     map[*node]map[int]struct{} // traces whose padding a node has received
}

type clusterStep struct {
	Do      string
	Nodes   json.RawMessage // a count or a list of node numbers
	Node    any             // 1-based number or "leader"
	Config  config
	Spans   []shortSpan
	Seconds float64 `json:"s"`
	Signal  string
	Clients int
	Traces  int
	History bool `json:"record_history"`
}

func loadClusterCase(path string) (*clusterCase, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read case: %w", err)
	}

	d := &clusterCase{sent: map[int]map[int]bool{}, observed: map[string]string{}, padded: map[*node]map[int]struct{}{}}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(d); err != nil {
		return nil, fmt.Errorf("read case %s: %w", path, err)
	}
	return d, nil
}

// execute runs the steps and checks the expectations. The caller must close the nodes.
func (cc *clusterCase) execute(ctx context.Context) (v verdict, err error) {
	v.Outcome = "preferred"
	for i, raw := range cc.Input.Steps {
		var s clusterStep
		decoder := json.NewDecoder(bytes.NewReader(raw))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&s); err != nil {
			return v, fmt.Errorf("step %d: %w", i+1, err)
		}
		if err := cc.step(ctx, s); err != nil {
			return v, fmt.Errorf("step %d, %s: %w", i+1, s.Do, err)
		}

		for _, c := range cc.Expect.Checks {
			if same(c["after"], i+1) {
				v.add(fmt.Sprintf("after %d: ", i+1), cc.checkOutcome(ctx, c))
			}
		}
	}

	for _, key := range slices.Concat(cc.Expect.Forbidden, cc.Expect.Invariants) {
		if err := cc.invariant(key)(ctx); err != nil {
			v.add(key+": ", []error{err})
		}
	}
	if len(v.Failures) > 0 {
		v.Outcome = "failed"
	}
	return v, nil
}

func (cc *clusterCase) step(ctx context.Context, s clusterStep) error {
	switch s.Do {
	case "start_cluster":
		return cc.startCluster(ctx, s)
	case "configure":
		set, err := s.Config.policySet()
		if err != nil {
			return err
		}
		return cc.runningNodes()[0].applyPolicies(ctx, set)
	case "advance":
		select {
		case <-time.After(time.Duration(s.Seconds * float64(time.Second))):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	case "restart_all":
		for _, n := range cc.nodes {
			if err := errors.Join(n.kill(false), n.start()); err != nil {
				return err
			}
		}
		return nil
	case "parallel_decide":
		return cc.decideConcurrently(ctx, s)
	}

	n, err := cc.findNode(ctx, s.Node)
	if err != nil {
		return err
	}

	switch s.Do {
	case "send":
		return cc.send(ctx, n, s.Spans)
	case "kill", "signal":
		return n.kill(s.Signal != "" && s.Signal != "KILL")
	case "restart":
		return errors.Join(n.kill(false), n.start())
	}
	return unknown("step " + s.Do)
}

func (cc *clusterCase) startCluster(ctx context.Context, s clusterStep) error {
	size := 3
	if len(s.Nodes) > 0 {
		if err := json.Unmarshal(s.Nodes, &size); err != nil {
			return err
		}
	}

	set, err := s.Config.policySet()
	if err != nil {
		return err
	}

	cc.config = s.Config
	if cc.nodes, err = newNodes(cc.binary, cc.dir, cc.clickhouse, size, s.Config); err != nil {
		return err
	}

	for _, n := range cc.nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	return cc.nodes[0].applyPolicies(ctx, set)
}

func (cc *clusterCase) runningNodes() []*node {
	return slices.DeleteFunc(slices.Clone(cc.nodes), func(n *node) bool { return n.processes == nil })
}

// findNode resolves a node number or "leader".
func (cc *clusterCase) findNode(ctx context.Context, name any) (found *node, err error) {
	if number, ok := name.(float64); ok && number >= 1 && int(number) <= len(cc.nodes) {
		return cc.nodes[int(number)-1], nil
	}
	if name != "leader" {
		return nil, unknown("node " + toJSON(name))
	}
	return found, eventually(ctx, queryTimeout, func() error {
		for _, n := range cc.runningNodes() {
			state, err := n.GetCluster(ctx, &samplingv1.GetClusterRequest{})
			if err == nil && state.GetLeaderId() == state.GetNodeId() {
				found = n
				return nil
			}
		}
		return errors.New("no leader")
	})
}

// decideConcurrently has several clients request decisions on the same traces with conflicting
// inputs.
func (cc *clusterCase) decideConcurrently(ctx context.Context, s clusterStep) error {
	var nodeNumbers []int
	if err := json.Unmarshal(s.Nodes, &nodeNumbers); err != nil {
		return err
	}
	var nodes []*node
	for _, number := range nodeNumbers {
		n, err := cc.findNode(ctx, float64(number))
		if err != nil {
			return err
		}

		nodes = append(nodes, n)
	}

	started, failed := time.Now(), make(chan error, s.Clients)
	for c := range s.Clients {
		go func() {
			failed <- eventually(ctx, time.Minute, func() error { return cc.decideAll(ctx, nodes[c%len(nodes)], c, s.Traces, started) })
		}()
	}
	var errs []error
	for range s.Clients {
		errs = append(errs, <-failed)
	}
	return errors.Join(errs...)
}

// firstConcurrentTrace keeps the traces of decideConcurrently distinct from exported traces.
const firstConcurrentTrace = 1 << 20

func (cc *clusterCase) decideAll(ctx context.Context, n *node, client, traces int, started time.Time) error {
	status := samplingv1.StatusCode_STATUS_CODE_OK
	if client%2 == 0 {
		status = samplingv1.StatusCode_STATUS_CODE_ERROR
	}

	for i := range traces {
		trace := hex.EncodeToString(traceOf(firstConcurrentTrace + (i+client)%traces))
		call := int64(time.Since(started))
		got, err := n.Decide(ctx, &samplingv1.DecideRequest{Traces: []*samplingv1.TraceFacts{{TraceId: trace, SpanCount: 1, Status: status}}})
		if err != nil {
			return err
		}
		cc.observe(got.GetDecisions()[0])
		cc.mu.Lock()
		cc.history = append(cc.history, porcupine.Operation{ClientId: client, Input: trace, Call: call, Output: fingerprint(got.GetDecisions()[0]), Return: int64(time.Since(started))})
		cc.mu.Unlock()
	}
	return nil
}

// fingerprint returns the fields of a decision that must never change.
func fingerprint(x *samplingv1.Decision) string {
	return fmt.Sprint(x.GetVerdict(), x.GetPolicy(), x.GetReason(), x.GetThreshold(), x.GetEpoch(), x.GetTerm(), x.GetDecideTime().AsTime(), x.GetUpgraded())
}

// observe records a decision, and a violation if it differs from the previous one.
func (cc *clusterCase) observe(x *samplingv1.Decision) {
	cc.mu.Lock()
	defer cc.mu.Unlock()

	current := fingerprint(x)
	if previous, known := cc.observed[x.GetTraceId()]; known && previous != current {
		cc.violations = append(cc.violations, fmt.Errorf("decision for trace %s changed from %s to %s", x.GetTraceId(), previous, current))
	}

	cc.observed[x.GetTraceId()] = current
}

// numbers returns the sorted elements of a list, or keys of a map such as {"1": "keep"}.
func numbers(want any) []int {
	list, _ := want.([]any)
	specs, _ := want.(map[string]any)
	var all []int

	for _, v := range list {
		all = append(all, number(fmt.Sprint(v)))
	}

	for key := range maps.Keys(specs) {
		all = append(all, number(key))
	}
	slices.Sort(all)
	return all
}
