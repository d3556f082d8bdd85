package stack

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestApplicationFrame(t *testing.T) {
	for _, c := range []struct{ name, trace, want string }{
		{
			name: "Node.js",
			trace: `error: too many connections
    at /app/node_modules/pg-pool/index.js:45:11
    at process.processTicksAndRejections (node:internal/process/task_queues:103:5)
    at async computeTax (file:///app/tax.js:88:15)
    at async /app/server.js:36:15`,
			want: "computeTax (/app/tax.js:88)",
		},
		{name: "anonymous function", trace: "Error: no card\n    at /app/services.js:41:37", want: "/app/services.js:41"},
		{name: "only packages", trace: "Error: no card\n    at read (/app/node_modules/cms/items.js:343:35)"},
		{
			name: "Python",
			trace: `Traceback (most recent call last):
  File "/usr/lib/python3.12/site-packages/flask/app.py", line 917, in dispatch
    return view()
  File "/srv/views.py", line 12, in checkout
    tax(cart)
  File "/srv/tax.py", line 88, in tax
    json.loads(rate)
  File "/usr/lib/python3.12/json/__init__.py", line 346, in loads
    return decode(s)
ValueError: no rate`,
			want: "tax (/srv/tax.py:88)",
		},
		{
			name:  "Ruby",
			trace: "/usr/local/bundle/gems/pg-1.5/lib/pg.rb:9:in 'exec': failed\n\tfrom /srv/app/models/tax.rb:88:in 'Tax#rate'",
			want:  "Tax#rate (/srv/app/models/tax.rb:88)",
		},
		{
			name: "Go",
			trace: "goroutine 7 [running]:\n" +
				"go.opentelemetry.io/otel/sdk/trace.recordStackTrace()\n\t/home/u/go/pkg/mod/go.opentelemetry.io/otel/sdk@v1.38.0/trace/span.go:590 +0x3b\n" +
				"panic({0x8c0a20?, 0xd5e8f0?})\n\t/usr/local/go/src/runtime/panic.go:792 +0x132\n" +
				"example.com/shop/tax.(*Table).Rate(0x0, {0x9a, 0x2})\n\t/src/tax/table.go:88 +0x1c\n",
			want: "tax.(*Table).Rate (/src/tax/table.go:88)",
		},
		{
			name: "JVM",
			trace: "java.lang.NumberFormatException: empty\n\tat java.base/java.lang.Integer.parseInt(Integer.java:678)\n" +
				"\tat org.springframework.util.NumberUtils.parse(NumberUtils.java:20)\n\tat com.example.Tax.rate(Tax.java:88)",
			want: "com.example.Tax.rate (Tax.java:88)",
		},
		{
			name:  ".NET",
			trace: "System.FormatException: empty\r\n   at System.Number.Parse(String s)\r\n   at Shop.Tax.Rate(Cart cart) in /src/Tax.cs:line 88\r\n",
			want:  "Shop.Tax.Rate (/src/Tax.cs:88)",
		},
		{name: "no frames", trace: "connection refused"},
	} {
		assert.Equal(t, c.want, ApplicationFrame(c.trace), c.name)
	}
}
