package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/remediation/hook"
	"github.com/triflow/triflow/pkg/security/signature"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

const (
	requestTimeout   = 10 * time.Second
	maxResponseBytes = 64 << 10
	maxTextBytes     = 1 << 10
)

// checkURL returns action.ErrRefused unless the URL is allowed.
func (a *Action) checkURL(address string) error {
	u, err := url.Parse(address)
	if err != nil {
		return fmt.Errorf("%w: invalid URL", action.ErrRefused)
	}
	if err := a.allow.checkURL(u); err != nil {
		return fmt.Errorf("%w: %w", action.ErrRefused, err)
	}
	return nil
}

// post makes one attempt, and returns the body of a successful response and a description of it.
func (a *Action) post(ctx context.Context, address string, r hook.Request) (body []byte, result string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	req, err := a.newRequest(ctx, address, r)
	if err != nil {
		return nil, "", err
	}
	// Unlike http.Client, the transport neither follows redirects nor adds the URL to errors.
	resp, err := a.transport.RoundTrip(req)
	if err == nil {
		defer resp.Body.Close()

		body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	}
	if err != nil {
		return nil, "", fmt.Errorf("POST to %s: %w", hook.Redact(address), err)
	}

	result = fmt.Sprintf("POST to %s returned HTTP %d", hook.Redact(address), resp.StatusCode)
	var reply hook.Response
	if json.Unmarshal(body, &reply) == nil && reply.Summary != "" {
		result += ": " + oneLine(reply.Summary)
	}
	return body, result, statusError(resp.StatusCode, result)
}

func (a *Action) newRequest(ctx context.Context, address string, r hook.Request) (*http.Request, error) {
	if err := a.checkURL(address); err != nil {
		return nil, err
	}

	body, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "triflow")
	req.Header.Set("Idempotency-Key", r.IdempotencyKey)
	signature.Sign(req.Header, a.key, r.IdempotencyKey, a.now(), body)
	return req, nil
}

// statusError classifies a status as package hook describes.
func statusError(code int, result string) error {
	switch {
	case code/100 == 2:
		return nil
	case code == http.StatusPreconditionFailed:
		return fmt.Errorf("%w: %s", action.ErrTargetChanged, result)
	case code >= http.StatusInternalServerError, code == http.StatusRequestTimeout, code == http.StatusConflict,
		code == http.StatusTooEarly, code == http.StatusTooManyRequests:
		return errors.New(result)
	default:
		return fmt.Errorf("%w: %s", action.ErrRefused, result)
	}
}

// oneLine truncates text and replaces its control characters.
func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(truncate.Valid(text, maxTextBytes), unicode.IsControl), " ")
}
