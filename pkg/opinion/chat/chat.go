// Package chat sends a prompt to a server with the Chat Completions API of OpenAI.
package chat

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	openai "github.com/sashabaranov/go-openai"

	"github.com/triflow/triflow/internal/textfile"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/opinion"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const maxResponseBytes = 1 << 20

// Config selects a model. The zero value selects none. Its methods are safe for concurrent use.
type Config struct {
	URL     settings.URL  `name:"url" placeholder:"URL" help:"Base URL of an OpenAI-compatible API, such as http://127.0.0.1:8081/v1. Its language model is sent the masked facts for a second opinion. Nothing is sent by default."`
	Name    string        `name:"name" placeholder:"NAME" help:"Name of the language model."`
	KeyFile string        `name:"key-file" placeholder:"FILE" help:"File with the API key, if the model's server requires one. It is read for each request."`
	Tenants []string      `name:"tenants" default:"default" placeholder:"TENANT,…" help:"Tenants whose facts may be sent to the model."`
	Timeout time.Duration `name:"timeout" default:"2m" help:"Time limit of one request to the model."`
}

// Validate returns an error that names the invalid setting. It reads no file.
func (c Config) Validate() error {
	if c.URL == "" && (c.Name != "" || c.KeyFile != "") {
		return errors.New("diagnosis.model-url is required with diagnosis.model-name and diagnosis.model-key-file")
	}
	if c.URL == "" {
		return nil
	}

	u, err := url.Parse(string(c.URL))
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || strings.ContainsAny(string(c.URL), "@?#") {
		return fmt.Errorf("diagnosis.model-url must be an http or https URL without credentials or a query, got %q", c.URL)
	}
	if c.Name == "" {
		return errors.New("diagnosis.model-name is required with diagnosis.model-url")
	}

	for _, name := range c.Tenants {
		if err := tenant.Validate(name); err != nil {
			return fmt.Errorf("diagnosis.model-tenants: %w", err)
		}
	}

	return settings.CheckRange("diagnosis.model-timeout", c.Timeout, time.Second, time.Hour)
}

// IsSet reports whether c selects a model.
func (c Config) IsSet() bool { return c.URL != "" }

// CheckTenant returns an error that says why the facts of a tenant must not be sent, or nil.
func (c Config) CheckTenant(name string) error {
	switch {
	case !c.IsSet():
		return errors.New("no language model is configured; see the setting diagnosis.model-url")
	case !slices.Contains(c.Tenants, name):
		return fmt.Errorf("the language model is not enabled for the tenant %q; see the setting diagnosis.model-tenants", name)
	}

	return nil
}

// ReadKey returns the API key, or "" if there is no key file.
func (c Config) ReadKey() (string, error) {
	if c.KeyFile == "" {
		return "", nil
	}

	text, err := textfile.Read(c.KeyFile)
	if err != nil {
		return "", fmt.Errorf("diagnosis.model-key-file: %w", err)
	}

	words := strings.Fields(string(text))
	if len(words) != 1 {
		return "", fmt.Errorf("diagnosis.model-key-file must contain only the key, got %d words", len(words))
	}

	return words[0], nil
}

// Reply is the response of a model. The tokens are 0 if its server does not count them.
type Reply struct {
	Text                      string
	InputTokens, OutputTokens int
}

// Ask is Send followed by Prompt.Parse. The reply has its tokens even if there is an error.
func (c Config) Ask(ctx context.Context, p *opinion.Prompt) (*diagnosisv1.ModelAnswer, Reply, error) {
	reply, err := c.Send(ctx, p.Text)
	if err != nil {
		return nil, reply, err
	}

	answer, err := p.Parse(c.Name, reply.Text)

	return answer, reply, err
}

// Send has the model generate at most one answer. It repeats a request, at most twice and with other parameters, only
// if the server refuses it as invalid. The text of its error is plain, and has neither the URL nor the key, so that
// any user of the tenant may read it.
func (c Config) Send(ctx context.Context, prompt string) (Reply, error) {
	key, err := c.ReadKey()
	if err != nil {
		return Reply{}, errors.New("the file diagnosis.model-key-file is unreadable or has no single key")
	}

	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()

	cfg := openai.DefaultConfig(key)
	cfg.BaseURL = strings.TrimSuffix(strings.TrimRight(string(c.URL), "/"), "/chat/completions")
	cfg.HTTPClient = limitedClient{}

	resp, maxTokens, err := c.complete(ctx, openai.NewClientWithConfig(cfg), prompt)
	if err != nil {
		return Reply{}, errors.New(c.describe(err, key))
	}

	reply := Reply{InputTokens: max(0, resp.Usage.PromptTokens), OutputTokens: max(0, resp.Usage.CompletionTokens)}

	switch {
	case len(resp.Choices) == 0:
		return reply, errors.New("the response of the model's server has no answer")
	case resp.Choices[0].FinishReason == openai.FinishReasonLength:
		return reply, fmt.Errorf("the answer was cut off at %d tokens, or at the end of the model's context", maxTokens)
	case resp.Choices[0].Message.Refusal != "", resp.Choices[0].FinishReason == openai.FinishReasonContentFilter:
		return reply, errors.New("the model refused to answer")
	}

	reply.Text = withoutKey(answerText(resp.Choices[0].Message), key)

	return reply, nil
}

// answerText returns the content of a message. A reasoning model may send a list of parts, of which only the texts are the answer.
func answerText(m openai.ChatCompletionMessage) string {
	var text strings.Builder

	text.WriteString(m.Content)

	for _, part := range m.MultiContent {
		if part.Type == openai.ChatMessagePartTypeText {
			text.WriteString(part.Text)
		}
	}

	return text.String()
}

// describe returns the reason for a failed request.
func (c Config) describe(err error, key string) string {
	var (
		apiErr       *openai.APIError
		statusErr    *openai.RequestError
		responseErr  responseError
		transportErr *url.Error
	)

	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "the model did not answer within " + settings.FormatDuration(c.Timeout) + "; see the setting diagnosis.model-timeout"
	case errors.Is(err, context.Canceled):
		return "the request was canceled"
	case errors.As(err, &statusErr):
		return describeStatus(statusErr.HTTPStatusCode, "")
	case errors.As(err, &apiErr):
		return describeStatus(apiErr.HTTPStatusCode, withoutKey(apiErr.Message, key))
	case errors.As(err, &responseErr):
		return opinion.PlainText(withoutKey(string(responseErr), key))
	case errors.Is(err, io.EOF) && errors.As(err, &transportErr), errors.Is(err, syscall.ECONNRESET):
		return "the model's server closed the connection without an answer"
	case errors.As(err, &transportErr):
		return "the model's server cannot be reached: " + opinion.PlainText(withoutKey(innermost(err).Error(), key))
	}

	return "the response of the model's server is not a chat completion"
}

func describeStatus(code int, message string) string {
	text := strings.TrimSpace(fmt.Sprintf("the model's server responded with status %d %s", code, http.StatusText(code)))

	switch {
	case code == http.StatusUnauthorized: // the message may quote a part of the key
		return text + "; check the setting diagnosis.model-key-file"
	case message != "":
		return text + ": " + opinion.PlainText(message)
	case code == http.StatusNotFound:
		return text + "; the setting diagnosis.model-url usually ends with /v1"
	}

	return text
}

// withoutKey ignores a key that is too short to be a secret, because local servers are often given a word.
func withoutKey(text, key string) string {
	const minSecretBytes = 12

	if len(key) < minSecretBytes {
		return text
	}

	return strings.ReplaceAll(text, key, settings.Redacted)
}

func innermost(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}

	return err
}

// responseError describes a response that limitedClient rejects.
type responseError string

func (e responseError) Error() string { return string(e) }

const (
	errRedirect responseError = "the model's server responded with a redirect; set diagnosis.model-url to its target"
	errTooLarge responseError = "the response of the model's server is larger than 1 MiB"
)

// limitedClient limits the size of a response, and sends the facts nowhere but to the configured URL.
type limitedClient struct{}

func (limitedClient) Do(r *http.Request) (*http.Response, error) {
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return errRedirect }}

	// Requests are minutes apart, and one that meets a closed connection would count against the limits.
	r.Close = true

	resp, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	if err != nil {
		return nil, err
	}
	if len(body) > maxResponseBytes {
		return nil, errTooLarge
	}

	// A proxy that sends its headers early reports a later failure with the status 200.
	var failure openai.ErrorResponse
	if resp.StatusCode == http.StatusOK && json.Unmarshal(body, &failure) == nil && failure.Error != nil {
		return nil, responseError("the model's server responded with an error: " + failure.Error.Message)
	}

	resp.Body = io.NopCloser(bytes.NewReader(body))

	return resp, nil
}
