//go:build cgo

package main

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ClickHouse/ch-go/compress"
)

var (
	// insertPrefix matches an INSERT statement that is followed by its data.
	insertPrefix = regexp.MustCompile(`(?is)^\s*(INSERT\s+INTO\s.*?)\s+FORMAT\s+([A-Za-z]+)[ \t]*\r?\n?`)
	errorCode    = regexp.MustCompile(`Code: (\d+)`)
)

// isSetting reports whether a URL parameter is a setting rather than part of the HTTP interface.
func isSetting(name string) bool {
	return !slices.Contains([]string{
		"query", "database", "default_format", "query_id", "compress", "decompress", "user", "password", "role",
		"client_protocol_version", "wait_end_of_query", "send_progress_in_http_headers",
	}, name)
}

// ServeHTTP runs one statement.
func (e *engine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet && !r.URL.Query().Has("query") {
		_, _ = io.WriteString(w, "Ok.\n")
		return
	}

	out, err := e.execute(r)
	status := http.StatusOK
	if err != nil {
		out, status = []byte(err.Error()), http.StatusInternalServerError
		if m := errorCode.FindSubmatch(out); m != nil {
			w.Header().Set("X-ClickHouse-Exception-Code", string(m[1]))
		}
	}
	w.Header().Set("X-ClickHouse-Timezone", "UTC")
	w.WriteHeader(status)
	if r.URL.Query().Get("compress") != "1" {
		_, _ = w.Write(out)
		return
	}

	blocks := compress.NewWriter(0, compress.LZ4)
	for block := range slices.Chunk(out, 1<<20) {
		if blocks.Compress(block) != nil {
			panic(http.ErrAbortHandler)
		}

		_, _ = w.Write(blocks.Data)
	}
}

func (e *engine) execute(r *http.Request) ([]byte, error) {
	body, err := decodeBody(r)
	if err != nil {
		return nil, err
	}

	c, err := e.acquire()
	if err != nil {
		return nil, err
	}
	defer e.release(c)

	values, parameters := r.URL.Query(), map[string]string{}
	database := cmp.Or(r.Header.Get("X-ClickHouse-Database"), values.Get("database"), "default")
	settings := map[string]string{}
	for name := range values {
		if parameter, ok := strings.CutPrefix(name, "param_"); ok {
			parameters[parameter] = values.Get(name)
		} else if isSetting(name) {
			settings[name] = values.Get(name)
		}
	}
	if err := c.configure(database, settings); err != nil {
		return nil, err
	}
	// The statement is the URL's query followed by the body.
	const maxInsertPrefix = 64 << 10
	text := bufio.NewReaderSize(io.MultiReader(strings.NewReader(values.Get("query")+"\n"), body), maxInsertPrefix)
	head, err := text.Peek(maxInsertPrefix)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if m := insertPrefix.FindSubmatch(head); m != nil {
		sql, format := string(m[1]), string(m[2])
		_, _ = text.Discard(len(m[0]))
		return nil, c.insert(sql, format, text)
	}

	sql, err := io.ReadAll(text)
	if err != nil {
		return nil, err
	}

	format := cmp.Or(r.Header.Get("X-ClickHouse-Format"), values.Get("default_format"), "TabSeparated")
	out, err := c.query(string(bytes.TrimSpace(sql)), format, parameters)
	if revision, _ := strconv.ParseUint(values.Get("client_protocol_version"), 10, 64); err == nil && format == "Native" && revision >= minUpgradedRevision {
		return upgradeNative(out, revision)
	}
	return out, err
}

// configure changes only what differs from the previous request, because each change is a statement.
func (c *connection) configure(database string, settings map[string]string) error {
	if database != c.database {
		if _, err := c.query("USE `"+strings.ReplaceAll(database, "`", "``")+"`", "Null", nil); err != nil {
			return err
		}

		c.database = database
	}

	for name := range c.settings {
		if _, wanted := settings[name]; !wanted {
			if _, err := c.query("SET "+name+" = DEFAULT", "Null", nil); err != nil {
				return err
			}
			delete(c.settings, name)
		}
	}

	for name, value := range settings {
		if current, set := c.settings[name]; !set || current != value {
			if _, err := c.query("SET "+name+" = '"+strings.ReplaceAll(value, "'", `\'`)+"'", "Null", nil); err != nil {
				return err
			}

			c.settings[name] = value
		}
	}
	return nil
}

func decodeBody(r *http.Request) (body io.Reader, err error) {
	switch encoding := r.Header.Get("Content-Encoding"); encoding {
	case "gzip":
		body, err = gzip.NewReader(r.Body)
	case "", "identity":
		body = r.Body
	default:
		err = fmt.Errorf("unsupported Content-Encoding %q", encoding)
	}
	if r.URL.Query().Get("decompress") == "1" {
		body = &eofReader{r: compress.NewReader(body)}
	}
	return body, err
}

// eofReader unwraps the io.EOF of the decompressor, and does not read it again afterwards.
type eofReader struct {
	r   io.Reader
	eof bool
}

// Read implements io.Reader.
func (e *eofReader) Read(p []byte) (n int, err error) {
	if !e.eof {
		n, err = e.r.Read(p)
		e.eof = errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF)
	}
	if e.eof {
		err = io.EOF
	}
	return n, err
}
