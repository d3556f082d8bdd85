//go:build cgo

package main

/*
#cgo LDFLAGS: -ldl
#include <dlfcn.h>
#include <stdlib.h>

typedef void* conn_t;   // chdb_connection
typedef void* res_t;    // chdb_result*
typedef void* ins_t;    // chdb_insert_stream
static conn_t* (*f_connect)(int, char**);
static res_t   (*f_query)(conn_t, const char*, size_t, const char*, size_t, const char* const*, const size_t*, const char* const*, const size_t*, size_t);
static void    (*f_free)(res_t);
static char*   (*f_buf)(res_t);
static size_t  (*f_len)(res_t);
static const char* (*f_err)(res_t);
static ins_t   (*f_ins)(conn_t, const char*, size_t, const char*, size_t);
static int     (*f_app)(ins_t, const char*, size_t);
static res_t   (*f_done)(ins_t);
static const char* (*f_inserr)(ins_t);
static void    (*f_insfree)(ins_t);
static void    (*f_inscancel)(ins_t);
static void    (*f_sig)(int);

static const char* load(const char* path) {
	void* h = dlopen(path, RTLD_NOW | RTLD_GLOBAL);
	if (!h) return dlerror();
#define S(v, n) *(void**)(&v) = dlsym(h, n); if (!v) return "missing symbol " n;
	S(f_connect, "chdb_connect")
	S(f_query, "chdb_query_with_params_n") S(f_free, "chdb_destroy_query_result")
	S(f_buf, "chdb_result_buffer") S(f_len, "chdb_result_length") S(f_err, "chdb_result_error")
	S(f_ins, "chdb_stream_insert_n") S(f_app, "chdb_stream_append") S(f_done, "chdb_stream_done")
	S(f_inserr, "chdb_stream_insert_error") S(f_insfree, "chdb_destroy_insert_stream") S(f_inscancel, "chdb_stream_cancel_insert")
	S(f_sig, "chdb_set_signal_handlers_enabled")
	f_sig(0);
	return 0;
}
static conn_t* w_connect(char* a0, char* a1) { char* v[3] = {a0, a1, 0}; return f_connect(2, v); }
static res_t w_query(conn_t* c, const char* q, size_t n, const char* f, size_t fn, char** pn, size_t* pnl, char** pv, size_t* pvl, size_t np) {
	return f_query(*c, q, n, f, fn, (const char* const*)pn, pnl, (const char* const*)pv, pvl, np);
}
static void w_free(res_t r) { f_free(r); }
static char* w_buf(res_t r) { return f_buf(r); }
static size_t w_len(res_t r) { return f_len(r); }
static const char* w_err(res_t r) { return f_err(r); }
static ins_t w_ins(conn_t* c, const char* q, size_t n, const char* f, size_t fn) { return f_ins(*c, q, n, f, fn); }
static int w_app(ins_t s, const char* b, size_t n) { return f_app(s, b, n); }
static res_t w_done(ins_t s) { return f_done(s); }
static const char* w_inserr(ins_t s) { return f_inserr(s); }
static void w_insfree(ins_t s) { f_insfree(s); }
static void w_inscancel(ins_t s) { f_inscancel(s); }
*/
import "C"

import (
	"errors"
	"io"
	"sync"
	"unsafe"
)

// engine is a pool of connections to libchdb. It is safe for concurrent use.
type engine struct {
	dir string

	mu   sync.Mutex // guards idle
	idle []*connection
}

// connection keeps its database and settings between statements.
type connection struct {
	c        *C.conn_t
	database string
	settings map[string]string // those that were set
}

// cStrings allocates strings in C memory.
type cStrings []*C.char

func (a *cStrings) add(s string) *C.char {
	*a = append(*a, C.CString(s))
	return (*a)[len(*a)-1]
}

func (a *cStrings) free() {
	for _, s := range *a {
		C.free(unsafe.Pointer(s))
	}
}

func load(library string) error {
	var mem cStrings
	defer mem.free()
	if message := C.load(mem.add(library)); message != nil {
		return errors.New(C.GoString(message))
	}
	return nil
}

func (e *engine) acquire() (*connection, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if n := len(e.idle); n > 0 {
		c := e.idle[n-1]
		e.idle = e.idle[:n-1]
		return c, nil
	}
	c := C.w_connect(C.CString("clickhouse"), C.CString("--path="+e.dir)) // the connection may retain them
	if c == nil {
		return nil, errors.New("chdb_connect failed")
	}
	return &connection{c: c, settings: map[string]string{}}, nil
}

func (e *engine) release(c *connection) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.idle = append(e.idle, c)
}

// query runs a statement and returns its result in the given format.
func (c *connection) query(sql, format string, parameters map[string]string) ([]byte, error) {
	var mem cStrings
	defer mem.free()
	var names, values []*C.char
	var nameSizes, valueSizes []C.size_t
	for name, value := range parameters {
		names, nameSizes = append(names, mem.add(name)), append(nameSizes, C.size_t(len(name)))
		values, valueSizes = append(values, mem.add(value)), append(valueSizes, C.size_t(len(value)))
	}
	return result(C.w_query(c.c, mem.add(sql), C.size_t(len(sql)), mem.add(format), C.size_t(len(format)),
		unsafe.SliceData(names), unsafe.SliceData(nameSizes), unsafe.SliceData(values), unsafe.SliceData(valueSizes), C.size_t(len(names))))
}

func result(r C.res_t) ([]byte, error) {
	defer C.w_free(r)
	if message := C.w_err(r); message != nil {
		return nil, errors.New(C.GoString(message))
	}
	return C.GoBytes(unsafe.Pointer(C.w_buf(r)), C.int(C.w_len(r))), nil
}

// insert runs an INSERT statement, without its FORMAT clause, on the rows in data.
func (c *connection) insert(sql, format string, data io.Reader) error {
	var mem cStrings
	defer mem.free()
	stream := C.w_ins(c.c, mem.add(sql), C.size_t(len(sql)), mem.add(format), C.size_t(len(format)))
	defer C.w_insfree(stream)
	streamErr := func() error { return errors.New(C.GoString(C.w_inserr(stream))) }
	if C.w_inserr(stream) != nil {
		return streamErr()
	}
	const bufferSize = 1 << 20
	buffer := C.malloc(bufferSize)
	defer C.free(buffer)
	for {
		n, err := data.Read(unsafe.Slice((*byte)(buffer), bufferSize))
		if n > 0 && C.w_app(stream, (*C.char)(buffer), C.size_t(n)) != 0 {
			return streamErr()
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			C.w_inscancel(stream)
			return err
		}
	}
	r := C.w_done(stream)
	if r == nil {
		return streamErr()
	}
	_, err := result(r)
	return err
}
