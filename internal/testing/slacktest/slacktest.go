// Package slacktest provides a fake of one Slack channel, with an incoming webhook and four methods
// of the Web API. It follows https://docs.slack.dev/reference/methods and was not compared with Slack.
package slacktest

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// Channel is the ID of the only channel.
	Channel = "C0123456789"
	// Token is the only valid bot token.
	Token = "xoxb-test"
	// BotID identifies the app that owns Token.
	BotID = "B0TOKEN"
	// WebhookBotID identifies the app that owns the incoming webhook.
	WebhookBotID = "B0WEBHOOK"

	// APIPath is the prefix of the Web API, which is followed by the name of a method.
	APIPath = "/api/"
	// WebhookPath is the path of the incoming webhook.
	WebhookPath = "/services/T0/B0/test"
)

// Message is a message in the channel. Its JSON fields must not be modified.
type Message struct {
	Timestamp string `json:"ts"`
	// Thread is the timestamp of the parent of a reply. It is empty for other messages.
	Thread      string          `json:"thread_ts,omitempty"`
	BotID       string          `json:"bot_id,omitempty"`
	User        string          `json:"user,omitempty"`
	Text        string          `json:"text"`
	Blocks      json.RawMessage `json:"blocks,omitempty"`
	Attachments json.RawMessage `json:"attachments,omitempty"`
	// Broadcast is set for a reply that also appears in the channel.
	Broadcast bool `json:"-"`
	// Edits is the number of successful calls of chat.update.
	Edits int `json:"-"`
	// EditTime is the timestamp of the last edit, or "".
	EditTime string `json:"-"`
}

// Content returns the text, blocks and attachments as one string, for assertions.
func (m Message) Content() string {
	return m.Text + "\n" + string(m.Blocks) + "\n" + string(m.Attachments)
}

// Interceptor handles a request in place of the fake, which is next. To act between a write and its
// response, call next with an httptest.ResponseRecorder. An Interceptor may call methods of the Server.
type Interceptor func(w http.ResponseWriter, r *http.Request, next http.Handler)

// Server is an http.Handler with the state of a channel. It is safe for concurrent use.
type Server struct {
	now func() time.Time

	mu          sync.Mutex // guards the fields below
	messages    []Message  // oldest first
	lastMicros  int64
	calls       map[string]int
	interceptor Interceptor
}

// New returns an empty channel whose timestamps come from now.
func New(now func() time.Time) *Server {
	return &Server{now: now, calls: map[string]int{}}
}

// Intercept passes all further requests to f. A nil f removes the interceptor.
func (s *Server) Intercept(f Interceptor) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.interceptor = f
}

// RateLimit writes Slack's response to a client that has exceeded a rate limit.
func RateLimit(w http.ResponseWriter, retryAfter time.Duration) {
	w.Header().Set("Retry-After", strconv.Itoa(int(retryAfter/time.Second)))
	writeJSON(w, http.StatusTooManyRequests, object{"ok": false, "error": "ratelimited"})
}

// Method returns the method of the Web API that a request calls, such as chat.update, or "".
func Method(r *http.Request) string {
	if method, ok := strings.CutPrefix(r.URL.Path, APIPath); ok {
		return method
	}

	return ""
}

// Calls returns the number of requests for a method, including failed and intercepted requests.
func (s *Server) Calls(method string) int {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.calls[method]
}

// Messages returns the messages that are not replies, oldest first.
func (s *Server) Messages() []Message {
	return s.Replies("")
}

// Replies returns the replies to the message with a timestamp, oldest first.
func (s *Server) Replies(thread string) []Message {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.inThread(thread)
}

// Add posts a message without validation, as a user or another app, and returns its new timestamp.
func (s *Server) Add(m Message) string {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.add(m).Timestamp
}

// Edit replaces the text of a message, as the app that has posted it.
func (s *Server) Edit(timestamp, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	m := s.find(timestamp)
	m.Text = text
	m.EditTime = s.nextTimestamp()
}

// Delete removes a message and its replies.
func (s *Server) Delete(timestamp string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.messages = slices.DeleteFunc(s.messages, func(m Message) bool { return m.Timestamp == timestamp || m.Thread == timestamp })
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.calls[Method(r)]++
	interceptor := s.interceptor
	s.mu.Unlock()

	if interceptor != nil {
		interceptor(w, r, http.HandlerFunc(s.serve))
		return
	}

	s.serve(w, r)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == WebhookPath && r.Method == http.MethodPost:
		s.serveWebhook(w, r)
	case Method(r) != "":
		s.serveAPI(w, r)
	default:
		http.Error(w, "no_service", http.StatusNotFound)
	}
}

// add stores a message with a unique timestamp. The caller holds mu.
func (s *Server) add(m Message) Message {
	m.Timestamp = s.nextTimestamp()
	s.messages = append(s.messages, m)

	return m
}

// nextTimestamp returns a unique timestamp. The caller holds mu.
func (s *Server) nextTimestamp() string {
	s.lastMicros = max(s.now().UnixMicro(), s.lastMicros+1)

	return formatTimestamp(s.lastMicros)
}

// find returns the message with a timestamp, or nil. The caller holds mu.
func (s *Server) find(timestamp string) *Message {
	for i := range s.messages {
		if s.messages[i].Timestamp == timestamp {
			return &s.messages[i]
		}
	}

	return nil
}

// inThread returns the messages whose Thread is thread. The caller holds mu.
func (s *Server) inThread(thread string) (found []Message) {
	for _, m := range s.messages {
		if m.Thread == thread {
			found = append(found, m)
		}
	}

	return found
}
