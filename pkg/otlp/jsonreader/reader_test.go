package jsonreader_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp/jsonreader"
)

const depth = 50

func skip(s *jsonreader.Reader) { s.Skip() }

func TestSyntaxErrors(t *testing.T) {
	for json, want := range map[string]string{
		``:                          "JSON input ends early at byte 0",
		`[1 2]`:                     "invalid character '2' after array element (expecting ',' or ']') at byte 3",
		`{"a":1}{`:                  "invalid character '{' after the end of the JSON value at byte 7",
		strings.Repeat(`[`, 1e6):    "JSON nested deeper than 50 at byte 51",
		`"` + "\x01" + `"`:          "invalid character '\\x01' in string (expecting non-control character) at byte 1",
		`{"a":1,}`:                  "invalid character ',' at start of value at byte 6",
		strings.Repeat(`{"a":`, 50): "JSON input ends early at byte 250",
	} {
		t.Run(want, func(t *testing.T) { require.EqualError(t, jsonreader.Read([]byte(json), depth, skip), want) })
	}
	require.EqualError(t, &jsonreader.Error{Path: "spans[2].name", Offset: 9, Text: "null, want a string"}, "spans[2].name: null, want a string at byte 9")
}

func TestStopReturnsError(t *testing.T) {
	errStopped := errors.New("stopped")
	require.Same(t, errStopped, jsonreader.Read([]byte(`[1,2`), depth, func(s *jsonreader.Reader) {
		s.Array(func(i int) {
			require.Equal(t, 1, s.Depth())
			s.Skip()
			s.Stop(errStopped)
		})
	}))
	require.Panics(t, func() { _ = jsonreader.Read(nil, depth, func(*jsonreader.Reader) { panic("unrelated") }) })
}

func FuzzReadMatchesEncodingJSON(f *testing.F) {
	for _, text := range []string{`{"a":[1.5e+3,-0,true,null]}`, `"\u00e9\ud83d\ude00\ud800"`, `[01]`, "\"\xff\"", ` [ ] `, `nul`, `{"a"}`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		err := jsonreader.Read([]byte(text), depth, skip)
		if err == nil || !strings.Contains(err.Error(), "deeper") {
			require.Equal(t, json.Valid([]byte(text)), err == nil, "%v", err)
		}

		_ = jsonreader.Read([]byte(text), depth, func(s *jsonreader.Reader) {
			if s.Peek() != '"' || !utf8.ValidString(text) {
				return
			}

			got := string(s.Text())
			var want string
			require.NoError(t, json.NewDecoder(strings.NewReader(text)).Decode(&want))
			require.Equal(t, want, got)
		})
	})
}

func TestEscapedStringKeepsInvalidUTF8(t *testing.T) {
	require.NoError(t, jsonreader.Read([]byte("\"caf\xe9\\n\""), depth, func(r *jsonreader.Reader) {
		require.Equal(t, "caf\xff\n", string(r.Text()))
	}))
}
