package operation

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/triflow/triflow/pkg/remediation/hook"
	"github.com/triflow/triflow/pkg/security/signature"
)

const maxRequestBytes = 1 << 20

// webhook serves all phases of Triflow's webhook action.
type webhook struct {
	key     signature.Key
	history *history
}

func (h webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBytes))
	if err == nil {
		err = signature.Verify(r.Header, h.key, time.Now(), body)
	}
	if err != nil {
		WriteJSON(w, http.StatusUnauthorized, hook.Response{Summary: err.Error()})
		return
	}

	res, err := h.handle(body)
	if err != nil {
		res = hook.Response{Summary: err.Error()}
	}
	WriteJSON(w, statusOf(err), res)
}

func (h webhook) handle(body []byte) (hook.Response, error) {
	var r hook.Request
	if json.Unmarshal(body, &r) != nil || r.IdempotencyKey == "" {
		return hook.Response{}, fmt.Errorf("%w: the body must be a JSON object with an idempotency_key", errInvalid)
	}

	op, err := parse(r.Data["operation"], r.Data["replicas"])
	if err != nil {
		return hook.Response{}, err
	}
	var c change
	switch r.Phase {
	case hook.DryRun:
		c, err = h.history.dryRun(r.Service, op)
		res := c.describe()
		res.StateVersion = h.history.stateVersion(c.from)
		return res, err
	case hook.Apply:
		c, err = h.history.apply(r.IdempotencyKey, r.Service, r.StateVersion, op)
	case hook.Undo:
		err = h.history.undo(r.ApplyKey)
		c.to = h.history.services.States()[r.Service]
	default:
		err = fmt.Errorf("%w: phase must be dry_run, apply or undo, got %q", errInvalid, r.Phase)
	}
	return hook.Response{Summary: fmt.Sprintf("%s runs version %s on %s", r.Service, c.to.Version, formatReplicas(c.to.Replicas))}, err
}

// describe returns the response to a dry run. New replicas start before old ones stop.
func (c change) describe() hook.Response {
	before, after := int32(c.from.Replicas), int32(c.to.Replicas)
	res := hook.Response{Replicas: &hook.Replicas{Affected: before, Total: before, Ready: before, MinReady: min(before, after)}}
	switch {
	case c.from.Version != c.to.Version:
		res.Summary = fmt.Sprintf("Roll back %s from %s to %s", c.service, c.from.Version, c.to.Version)
		res.Diff = []hook.Change{{Path: "version", Before: c.from.Version, After: c.to.Version}}
		res.Undo = fmt.Sprintf("Deploy version %s again", c.from.Version)
	case before != after:
		res.Summary = fmt.Sprintf("Scale %s from %d to %s", c.service, before, formatReplicas(c.to.Replicas))
		res.Diff = []hook.Change{{Path: "replicas", Before: strconv.Itoa(c.from.Replicas), After: strconv.Itoa(c.to.Replicas)}}
		res.Undo = "Scale back to " + formatReplicas(c.from.Replicas)
		res.Replicas.Affected = max(after-before, before-after)
	default:
		res.Summary = "Restart " + c.service
		res.Diff = []hook.Change{{Path: "restarts", Before: strconv.Itoa(c.from.Restarts), After: strconv.Itoa(c.to.Restarts)}}
	}
	return res
}

func formatReplicas(n int) string {
	if n == 1 {
		return "1 replica"
	}
	return fmt.Sprintf("%d replicas", n)
}
