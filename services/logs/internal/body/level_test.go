package body

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSeverityOfUnparsedLines(t *testing.T) {
	for want, lines := range map[int32][]string{
		21: {
			"\x1b[90m2026-12-26T09:51:41Z\x1b[0m \x1b[1m\x1b[31mPNC\x1b[0m\x1b[0m \x1b[1mrate/server.go:114\x1b[0m > no cache",
			"3:04PM FTL main.go:12 > cannot listen",
			"panic: runtime error: index out of range [3] with length 2",
			"F1226 09:51:41.123456       1 server.go:12] cannot start",
			"2026-12-26 09:51:41.123 UTC [77] app@shop FATAL:  sorry, too many clients already",
			"2026/12/26 09:51:41 [emerg] 1#1: bind() to 0.0.0.0:80 failed",
			"fatal error: concurrent map writes",
			"thread 'main' panicked at src/main.rs:2:5:",
			"crit: Microsoft.AspNetCore.Hosting.Diagnostics[6]",
			"CRITICAL:root:out of memory",
		},
		17: {
			`time="2026-12-26 09:51:41" level=error msg="info missing"`,
			`ts=2026-12-26T09:51:41Z caller=main.go:9 lvl=eror msg=x`,
			`{"time":1,"msg":"info missing","level": "ERROR"}`,
			`{"level":50,"time":1,"msg":"x"}`,
			"2026-12-26 09:51:41,123 - shop - ERROR - no card",
			"09:51:41.123 [http-nio-8080-exec-1] ERROR c.e.Cart - no card",
			"Dec 26 09:51:41 node app[12]: ERROR no card",
			"[Sat Dec 26 09:51:41.123 2026] [core:error] [pid 35] no file",
			"[2026-12-26T09:51:41,123][ERROR][o.e.b.Bootstrap] no heap",
			"2026-12-26T09:51:41.123Z\terror\tcart/main.go:9\tno card",
			"[09:51:41 ERR] no card",
			"fail: Microsoft.AspNetCore.Server.Kestrel[13]",
			"\x1b[41m\x1b[30mfail\x1b[39m\x1b[22m\x1b[49m: Cart.Store[0]",
			"2026-12-26 09:51:41 fail: Cart.Store[0] no card",
			"ERRO[0003] no card",
			"KeyError: 'amount'",
			"Caused by: java.net.ConnectException: Connection refused",
			`Exception in thread "main" java.lang.IllegalStateException`,
		},
		13: {
			"2026-12-26T09:51:41.123456Z 0 [Warning] [MY-010068] [Server] self-signed certificate",
			`{"t":{"$date":"2026-12-26T09:50:12.355+00:00"},"s":"W",  "c":"NETWORK"}`,
			"[09:51:41] warn: Cart.Store[0]",
			"warn: Microsoft.AspNetCore.Server.Kestrel[0]",
		},
		9: {
			"2026-12-26 09:51:41.123  INFO 1 --- [main] c.e.App : ERROR count is 0",
			"2026-12-26 09:51:41.123 UTC [77] LOG:  checkpoint starting",
			"I1226 09:51:41.123456       1 main.go:1] error budget is fine",
		},
		0: {
			"", "{", `{"level":`, "error budget is fine", "Received 3 ERROR responses", "ErrorHandler: ready",
			"2026-12-26 09:51:41 state changed from OK to ERROR",
			"2026-12-26 09:51:41 no error found",
			"2026-12-26 09:51:41 last error: none",
			"fail over to the replica",
			`10.0.0.1 - - [26/Dec/2026:09:51:41 +0000] "GET /logs?level=error ERROR" 200 50`,
			"github.com/rs/zerolog/log.Panic.(*Logger).Panic.func1({0x373ae72f0190?, 0x0?})",
		},
	} {
		for _, line := range lines {
			assert.Equal(t, want, Severity(line), line)
		}
	}
}

func TestIsFrame(t *testing.T) {
	for _, line := range []string{
		"goroutine 11604 [running]:",
		"github.com/rs/zerolog/log.Panic.(*Logger).Panic.func1({0x373ae72f0190?, 0x0?})",
		"panic({0x6b1e20?, 0x9a1f50?})",
		"main.main()",
		"\t/usr/local/go/src/runtime/panic.go:770 +0x132",
		"created by net/http.(*Server).Serve in goroutine 1",
		"\tat org.apache.catalina.valves.ErrorReportValve.invoke(ErrorReportValve.java:93) ~[tomcat.jar:10.1]",
		"... 12 common frames omitted",
		"   at Shop.ExceptionFilter.Run(HttpContext c) in /src/Filter.cs:line 12",
		"    at Layer.handle [as handle_error] (/app/layer.js:95:5)",
		"at /app/error.js:12:3",
		`  File "/app/errors.py", line 164, in __call__`,
		"from /app/error.rb:12:in 'Cart#add'",
		"#0 /app/Exception.php(12): fail()",
		"   1: core::panicking::panic_fmt",
	} {
		assert.True(t, IsFrame(line, ""), line)
	}

	for _, line := range []string{
		"", "at least one replica (db-1) is down", "at 10:30:00", "created by admin", "main.go:12: no card",
		"panic: no card", "java.io.IOException: closed\n\tat a.B.c(B.java:1)",
	} {
		assert.False(t, IsFrame(line, ""), line)
	}
	const frame = `File "/app/main.py", line 3, in pay`
	assert.True(t, IsFrame(`raise RuntimeError("payment failed")`, frame))
	assert.False(t, IsFrame("RuntimeError: payment failed", frame))
}
