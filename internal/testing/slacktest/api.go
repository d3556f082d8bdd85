package slacktest

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	defaultPageSize = 100
	maxPageSize     = 999
)

type object = map[string]any

// errorCode is the value of "error" in a response. It is empty after a success.
type errorCode string

func (s *Server) serveWebhook(w http.ResponseWriter, r *http.Request) {
	args, err := decodeJSON(r)
	if err != nil {
		http.Error(w, "invalid_payload", http.StatusBadRequest)
		return
	}

	// The webhook of an app has a fixed channel, and ignores the channel in the payload.
	s.mu.Lock()
	_, code := s.postMessage(args, WebhookBotID)
	s.mu.Unlock()

	if code != "" {
		http.Error(w, string(code), http.StatusBadRequest)
		return
	}

	_, _ = w.Write([]byte("ok")) // the client may be gone
}

func (s *Server) serveAPI(w http.ResponseWriter, r *http.Request) {
	result, code := s.call(r)

	// Slack reports errors with the status 200.
	if code != "" {
		result = object{"error": code}
	}

	result["ok"] = code == ""
	writeJSON(w, http.StatusOK, result)
}

func (s *Server) call(r *http.Request) (object, errorCode) {
	args, token, code := readArguments(r)

	switch {
	case code != "":
		return nil, code
	case token == "":
		return nil, "not_authed"
	case token != Token:
		return nil, "invalid_auth"
	case args.Get("channel") != Channel:
		return nil, "channel_not_found"
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	switch Method(r) {
	case "chat.postMessage":
		return s.postMessage(args, BotID)
	case "chat.update":
		return s.update(args)
	case "conversations.history":
		return s.history(args)
	case "conversations.replies":
		return s.replies(args)
	default:
		return nil, "unknown_method"
	}
}

// readArguments reads a form or a JSON object. Only a form in the body may contain the token.
func readArguments(r *http.Request) (args url.Values, token string, code errorCode) {
	token, _ = strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")

	if mediaType, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); mediaType == "application/json" {
		args, err := decodeJSON(r)
		if err != nil {
			return nil, "", "invalid_json"
		}

		return args, token, ""
	}

	if err := r.ParseForm(); err != nil {
		return nil, "", "invalid_form_data"
	}

	return r.Form, cmp.Or(token, r.PostForm.Get("token")), ""
}

// decodeJSON converts the JSON object in a request to the equivalent form.
func decodeJSON(r *http.Request) (url.Values, error) {
	var fields map[string]json.RawMessage

	if err := json.NewDecoder(r.Body).Decode(&fields); err != nil {
		return nil, fmt.Errorf("decode arguments: %w", err)
	}

	args := url.Values{}

	for name, value := range fields {
		var text string

		if json.Unmarshal(value, &text) != nil {
			text = string(value)
		}

		args.Set(name, text)
	}

	return args, nil
}

func (s *Server) postMessage(args url.Values, botID string) (object, errorCode) {
	m := Message{BotID: botID}
	if code := m.setContent(args); code != "" {
		return nil, code
	}

	// A reply to an unknown message appears in the channel.
	if parent := s.find(args.Get("thread_ts")); parent != nil {
		m.Thread = cmp.Or(parent.Thread, parent.Timestamp)
		m.Broadcast, _ = strconv.ParseBool(args.Get("reply_broadcast"))
	}

	m = s.add(m)

	return object{"channel": Channel, "ts": m.Timestamp, "message": s.present(m)}, ""
}

func (s *Server) update(args url.Values) (object, errorCode) {
	stored := s.find(args.Get("ts"))

	switch {
	case stored == nil:
		return nil, "message_not_found"
	case stored.BotID != BotID:
		return nil, "cant_update_message"
	case length(args.Get("text")) > maxUpdateTextChars:
		return nil, "msg_too_long"
	}

	m := *stored
	if code := m.setContent(args); code != "" {
		return nil, code
	}

	m.Edits++
	m.EditTime = s.nextTimestamp()
	*stored = m

	return object{"channel": Channel, "ts": m.Timestamp, "text": m.Text, "message": s.present(m)}, ""
}

// history lists each page newest first. With only a lower bound, the first page has the oldest messages.
func (s *Server) history(args url.Values) (object, errorCode) {
	messages := slices.DeleteFunc(slices.Clone(s.messages), func(m Message) bool { return m.Thread != "" && !m.Broadcast })

	isForward := args.Get("oldest") != "" && args.Get("latest") == ""
	if !isForward {
		slices.Reverse(messages)
	}

	page, cursor, code := selectPage(messages, args)
	if isForward {
		slices.Reverse(page)
	}

	return s.presentPage(page, cursor), code
}

// replies lists a thread oldest first. Each page begins with the parent.
func (s *Server) replies(args url.Values) (object, errorCode) {
	parent := s.find(args.Get("ts"))
	if parent == nil {
		return nil, "thread_not_found"
	}

	page, cursor, code := selectPage(s.inThread(parent.Timestamp), args)

	return s.presentPage(slices.Insert(page, 0, *parent), cursor), code
}

// selectPage applies the arguments oldest, latest, inclusive, cursor and limit. It modifies messages.
func selectPage(messages []Message, args url.Values) (page []Message, nextCursor string, code errorCode) {
	oldest, err := parseTimestamp(cmp.Or(args.Get("oldest"), "0"))
	if err != nil {
		return nil, "", "invalid_ts_oldest"
	}

	latest, err := parseTimestamp(cmp.Or(args.Get("latest"), "9000000000"))
	if err != nil {
		return nil, "", "invalid_ts_latest"
	}

	limit, err := strconv.Atoi(cmp.Or(args.Get("limit"), "0"))
	if err != nil || limit < 0 || limit > maxPageSize {
		return nil, "", "invalid_limit"
	}

	if isInclusive, _ := strconv.ParseBool(args.Get("inclusive")); isInclusive {
		oldest--
		latest++
	}

	messages = slices.DeleteFunc(messages, func(m Message) bool {
		t, _ := parseTimestamp(m.Timestamp) // it came from formatTimestamp
		return t <= oldest || t >= latest
	})

	if cursor := args.Get("cursor"); cursor != "" {
		first := slices.IndexFunc(messages, func(m Message) bool { return cursorAt(m) == cursor })
		if first < 0 {
			return nil, "", "invalid_cursor"
		}

		messages = messages[first:]
	}

	limit = cmp.Or(limit, defaultPageSize)
	if len(messages) <= limit {
		return messages, "", ""
	}

	return messages[:limit], cursorAt(messages[limit]), ""
}

func cursorAt(m Message) string {
	return base64.StdEncoding.EncodeToString([]byte("next_ts:" + m.Timestamp))
}

// apiMessage is a message as the Web API returns it.
type apiMessage struct {
	Message
	Type        string `json:"type"`
	Subtype     string `json:"subtype,omitempty"`
	ReplyCount  int    `json:"reply_count,omitempty"`
	LatestReply string `json:"latest_reply,omitempty"`
	Edited      object `json:"edited,omitempty"`
}

func (s *Server) present(m Message) apiMessage {
	replies := s.inThread(m.Timestamp)
	out := apiMessage{Message: m, Type: "message", ReplyCount: len(replies)}

	if len(replies) > 0 {
		out.Thread = m.Timestamp
		out.LatestReply = replies[len(replies)-1].Timestamp
	}
	if m.EditTime != "" {
		out.Edited = object{"user": m.BotID, "ts": m.EditTime}
	}

	switch {
	case m.Broadcast:
		out.Subtype = "thread_broadcast"
	case m.BotID == WebhookBotID:
		out.Subtype = "bot_message"
	}

	return out
}

func (s *Server) presentPage(page []Message, nextCursor string) object {
	messages := []apiMessage{}
	for _, m := range page {
		messages = append(messages, s.present(m))
	}

	return object{"messages": messages, "has_more": nextCursor != "", "response_metadata": object{"next_cursor": nextCursor}}
}

func formatTimestamp(unixMicros int64) string {
	return fmt.Sprintf("%d.%06d", unixMicros/1e6, unixMicros%1e6)
}

// parseTimestamp returns the time since the Unix epoch.
func parseTimestamp(timestamp string) (time.Duration, error) {
	return time.ParseDuration(timestamp + "s")
}

func writeJSON(w http.ResponseWriter, status int, body object) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may be gone
}
