package drain

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func mine(lines ...string) *Miner {
	m := New("s", Limits{Templates: 100, Tokens: 128})
	for _, l := range lines {
		m.Add(line(l))
	}
	return m
}

func TestValuesAreMaskedAndExtracted(t *testing.T) {
	for _, c := range []struct{ line, template, values string }{
		{" took 15ms,\t 3.5 MB, 45% done.", "took <*>, <*> MB, <*> done.", "15ms|3.5|45%"},
		{"from db.prod:80 to [fe80::ab]:443", "from <*> to [<*>]:<*>", "db.prod:80|fe80::ab|443"},
		{"at 2026-06-20T09:27:49Z or Sun Jul  3 10:15:33 UTC 2005", "at <*> or <*>", "2026-06-20T09:27:49Z|Sun Jul  3 10:15:33 UTC 2005"},
		{"id 0xdead deadbeef aa:bb:cc:dd:ee:ff", "id <*> <*> <*>", "0xdead|deadbeef|aa:bb:cc:dd:ee:ff"},
		{"user=bob,tags=a,b n = 17 a == b", "user=<*>,tags=<*> n = <*> a == b", "bob|a,b|17"},
		{`level=warn msg="no ads in 5s" q="a\" n=b" n=1`, `level=warn msg="no ads in <*>" q="<*>" n=<*>`, `5s|a\" n=b|1`},
		{`{"event":"sale","item":{"a":"}"},"note":"","gift":false}`, `{"event":"sale","item":{<*>},"note":"<*>","gift":<*>}`, `"a":"}"||false`},
		{`"GET /cart?id=5&x=y HTTP/1.1" "curl 8"`, `"GET <*> HTTP/1.1" "<*>"`, "/cart?id=5&x=y|curl 8"},
		{`read/write C:\tmp of http://a.b/c?d=e by ann@example.com`, "read/write <*> of <*> by <*>", `C:\tmp|http://a.b/c?d=e|ann@example.com`},
		{"it's 'quoted text' in [a, b]", "it's '<*>' in [<*>]", "quoted text|a, b"},
		{"worker#3 uses IPv6 on node-7", "worker#<*> uses IPv6 on <*>", "3|node-7"},
		{"slow query (SELECT max(a) FROM b) canceled", "slow query (<*>) canceled", "SELECT max(a) FROM b"},
		{"query SELECT a, failed FROM b WHERE c = 'it was' failed: closed", "query <*> failed: closed", "SELECT a, failed FROM b WHERE c = 'it was'"},
		{"\x1b[31mERROR\x1b[0m payment \x1b[1;33m17\x1b[0m failed", "ERROR payment <*> failed", "17"},
		{"更新了12个文档", "更新了<*>个文档", "12"},
	} {
		require.Equal(t, []string{c.template}, texts(mine(c.line)))
		require.Equal(t, strings.Split(c.values, "|"), Parameters(c.template, c.line))
	}
	require.Nil(t, Parameters("sent <*> items", "sent 3 orders"))
}

func TestStackDepthDoesNotAffectTemplate(t *testing.T) {
	for _, c := range []struct{ head, frame, tail, template string }{
		{"Could not save\na.TimeoutException: lock", "\n\tat a.B.c(B.java:4)\nCaused by: a.E\n\t... 3 more", "", "Could not save a.TimeoutException: lock <*>"},
		{"TypeError: bad input", "\r\n    at run (/app/a.js:1:2)", "", "TypeError: bad input <*>"},
		{"Traceback:", "\n  File \"a.py\", line 3, in f\n    g()", "\nKeyError: 'a'", "Traceback: <*> KeyError: '<*>'"},
		{"panic: closed\n\ngoroutine 1 [running]:", "\nmain.f(0x1)\n\t/a/b.go:3 +0x1", "", "panic: closed <*>"},
		{"undefined method", "\n\tfrom a.rb:3:in `f'", "", "undefined method <*>"},
		{"Stack trace:", "\n#0 /a.php(3): f()", "", "Stack trace: <*>"},
		{`{"msg":"Could not save\na.IOException`, `\n\tat a.B.c(B.java:4)`, `","n":1}`, `{"msg":"Could not save\na.IOException<*>","n":<*>}`},
	} {
		for _, depth := range []int{1, 2, 500} {
			require.Equal(t, []string{c.template}, texts(mine(c.head+strings.Repeat(c.frame, depth)+c.tail)))
		}
	}
}

func FuzzTemplateMatchesItsLines(f *testing.F) {
	for _, seed := range []string{"a=1, b^a=[b", `x "y z" 'w^{"a":1,"b":2}^{"b":1,"a":2}`, "://=^Sun Jul 1", "\x00=\xff", "user a b^user 1 b\n at c", `msg="a\n\tat b"`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, lines string) {
		m := New("s", Limits{Templates: 4, Tokens: 8})
		for l := range strings.SplitSeq(lines, "^") {
			if text := m.Add(line(l)).Text(); !strings.Contains(l, Wildcard) {
				require.Len(t, Parameters(text, l), strings.Count(text, Wildcard), "%q, %q", text, l)
			}
		}
	})
}
