package drain

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	users    = "ann|zhang wei|bob|Ana de la Cruz|svc-deploy|user42|fred|dmitri|eve|O'Neil"
	causes   = "EOF|broken pipe|no such host|too many open files|connection refused|tls: bad certificate"
	messages = "cache warmed|listening|shutting down now|lease lost|reload|new leader|disk is full|bad request|slow peer"
)

func expand(template, values string) (lines []string) {
	for v := range strings.SplitSeq(values, "|") {
		lines = append(lines, strings.Replace(template, Wildcard, v, 1))
	}
	return lines
}

func TestParametersMerge(t *testing.T) {
	for template, values := range map[string]string{
		"login of <*> accepted":        users,
		"<*> logged out":               users,
		"audit actor=<*> level=info":   "ann|zhang wei",
		"sync failed: <*>":             causes,
		"link lost (<*>), will retry":  causes,
		"enabled plugins: <*>":         "auth|gzip, cors|cors|auth, gzip, cors",
		"assigned partitions [<*>]":    "1|1, 2, 3|",
		"the task is now <*>":          "running|failed|pending|stopped|idle",
		"link <*> is up":               "eth0|wlan1",
		"received payload {<*>} twice": `"a":1|"b":[2],"c":3`,
	} {
		lines := expand(template, values)
		require.Equal(t, []string{template}, texts(mine(lines...)))
		require.Equal(t, []string{template}, texts(mine(append(lines, lines...)...)), "lines must keep matching")

		for i, v := range strings.Split(values, "|") {
			require.Equal(t, []string{v}, Parameters(template, lines[i]))
		}
	}
}

func TestEventsStaySeparate(t *testing.T) {
	for template, values := range map[string]string{
		"cache <*> for key 7":                        "hit|miss",
		"machine 7 <*> by the scheduler":             "started|paused|resumed|stopped|created|deleted",
		"failed to <*> the file":                     "open|parse|rename|sync|flush",
		"10:15:00 <*> pool is empty":                 "DEBUG|INFO|WARN|ERROR|FATAL",
		"10:15:00 ERROR server: <*>":                 messages,
		`level=error msg="<*>" n=1`:                  messages,
		`{"level":"error","msg":"<*>","n":1}`:        messages,
		"request failed\nexception.message=<*>":      causes,
		"request failed\nexception.type=<*>":         "Timeout|Declined|Abort|Fault|Busy|Http2Fault|S3Fault",
		"request failed\n<*>Exception\n\tat a.B.c()": "IO|Timeout|Parse|State|Auth|Range",
	} {
		lines := expand(template, values)
		require.Len(t, texts(mine(lines...)), len(lines), template)
	}
}

func TestWildcardDoesNotAbsorbAdjacentOutcome(t *testing.T) {
	var lines []string
	for _, l := range expand("lock of <*> <*> by the owner", users) {
		lines = append(lines, expand(l, "acquired|released")...)
	}
	require.Equal(t, []string{"lock of <*> acquired by the owner", "lock of <*> released by the owner"}, texts(mine(lines...)))
}

func TestJSONFieldOrderIsIgnored(t *testing.T) {
	const template, reordered = `{"msg": "paid", "user": "<*>", "total": <*>}`, `{"total": 7, "user": "b, c", "msg": "paid"}`
	require.Equal(t, []string{template}, texts(mine(`{"msg": "paid", "user": "a", "total": 5}`, reordered)))
	require.Equal(t, []string{"b, c", "7"}, Parameters(template, reordered))
}
