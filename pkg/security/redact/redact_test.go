package redact

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/kube/objectdiff"
)

func TestTextMasksCredentials(t *testing.T) {
	for in, want := range map[string]string{
		"postgres://cart:hunter2@db:5432/cart?sslmode=disable":  "postgres://cart:xxxxx@db:5432/cart?sslmode=disable",
		"amqp://cart:hun/ter2@broker":                           "amqp://cart:xxxxx@broker",
		"cart:hun/ter2@tcp(db:3306)/cart":                       "cart:xxxxx@tcp(db:3306)/cart",
		"cart:hunter2@tcp(db:3306)/cart":                        "cart:xxxxx@tcp(db:3306)/cart",
		"https://0123456789abcdef@errors.example/1":             "https://xxxxx@errors.example/1",
		"url: http://api/v1?limit=5&api_key=hunter2&x=1":        "url: http://api/v1?limit=5&api_key=xxxxx&x=1",
		"Server=db;Password=hunter2;Pooling=true":               "Server=db;Password=xxxxx;Pooling=true",
		"serve --verbose --password hunter2 --port 80":          "serve --verbose --password xxxxx --port 80",
		"java -Ddb.password=hunter2 -jar app.jar":               "java -Ddb.password=xxxxx -jar app.jar",
		"mysql -u root -phunter2 shop":                          "mysql -u root -pxxxxx shop",
		"sent Bearer hunter2hunter2 to api":                     "sent Bearer xxxxx to api",
		"got eyJhbGciOiJub25lIn0.e30xMjM0.c2ln":                 "got xxxxx",
		"db:\n  password: hunter 2\n  port: 5432\n":             "db:\n  password: xxxxx\n  port: 5432\n",
		"db:\n  secret: |\n    hunter2\n    more\n  port: 5432": "db:\n  secret: xxxxx\n  port: 5432",
		`{"clientSecret": "hun\"ter2", "port": 80}`:             `{"clientSecret": "xxxxx", "port": 80}`,
		"db.password = hunter2\nAPI_KEY = hunter2":              "db.password = xxxxx\nAPI_KEY = xxxxx",
		"- name: DB_PASS\n  value: hunter2\n":                   "- name: DB_PASS\n  value: xxxxx\n",
		"CREATE USER a WITH PASSWORD 'hunter2';":                "CREATE USER a WITH PASSWORD 'xxxxx';",
		"CREATE USER a IDENTIFIED BY 'hunter2';":                "CREATE USER a IDENTIFIED BY 'xxxxx';",
		"define('DB_PASSWORD', 'hunter2');":                     "define('DB_PASSWORD', 'xxxxx');",
		"machine a login b password hunter2":                    "machine a login b password xxxxx",
		"db:5432:shop:cart:hunter2":                             "db:5432:shop:cart:xxxxx",
		`proxy_set_header X-Api-Key "hunter2";`:                 "proxy_set_header X-Api-Key xxxxx;",
		"tokens = [\n \"hunter2\",\n]\nport = 1":                "tokens = xxxxx\nport = 1",
		`"cart" "hunter2"`:                                      `"cart" "xxxxx"`,
		"x-vendor-team=hunter2":                                 "x-vendor-team=xxxxx",
		"  HTTP_Passwd hunter2":                                 "  HTTP_Passwd xxxxx",
		"bindpw hunter2\nrocommunity hunter2":                   "bindpw xxxxx\nrocommunity xxxxx",
		"stats auth admin:hunter2":                              "stats auth admin:xxxxx",
		"user app on >hunter2 ~*":                               "user app on >xxxxx ~*",
		"api_keys:\n  - hunter2\n  - hunter3\nport: 1":          "api_keys:xxxxx\nport: 1",
		"- value: hunter2\n  name: DB_PASSWORD":                 "- value: xxxxx\n  name: DB_PASSWORD",
		"<password>\n  hunter2\n</password>":                    "<password>\n  xxxxx\n</password>",
		"sshpass -p hunter2 ssh a":                              "sshpass -p xxxxx ssh a",
		"sqlcmd -U sa -P hunter2":                               "sqlcmd -U sa -P xxxxx",
		"echo hunter2 | docker login --password-stdin":          "echo xxxxx | docker login --password-stdin",
		`db.auth("a","hunter2")`:                                `db.auth("a","xxxxx")`,
		"<password>hunter2</password>":                          "<password>xxxxx</password>",
		"port 6379\nrequirepass hunter2\n":                      "port 6379\nrequirepass xxxxx\n",
		"a\n-----BEGIN TEST-----\nabc\n-----END TEST-----\nb":   "a\nxxxxx\nb",
		"id ghp_" + strings.Repeat("a1", 18):                    "id xxxxx",
		"id aB3dE9fGh1JkLm4nOp7QrS2t":                           "id xxxxx",
	} {
		assert.Equal(t, want, Text(in))
		assert.Equal(t, want, Text(want), "masking must be idempotent")
	}
}

func TestTextKeepsOrdinaryValues(t *testing.T) {
	for _, s := range []string{
		"http://auth:8080/v1/token?limit=5",
		"registry.example:5000/shop/auth:1.2@sha256:" + strings.Repeat("0a", 32),
		"-XX:MaxRAMPercentage=75 -XX:+ExitOnOutOfMemoryError",
		"auth:\n  enabled: true\n  token_ttl: 3600s\n  password_file: /run/password\n  password: ${DB_PASSWORD}\n",
		"couldn't find key DB_PASSWORD in Secret shop/db",
		`MountVolume.SetUp failed for volume "tls" : references non-existent secret key: tls.key`,
		"Back-off restarting failed container auth in pod auth-7c9d6f5b8d-jfjqr_shop(ce41d2f0-1f3a-4c1a-9d2e-1a7fb0db3c55)",
	} {
		assert.Equal(t, s, Text(s))
	}
}

func TestValueIsMaskedByName(t *testing.T) {
	hex := strings.Repeat("0a", 32)
	for _, tc := range []struct{ name, value, want string }{
		{name: "DB_PASSWORD", value: "1234", want: mask},
		{name: "PGPW", value: "hunter2", want: mask},
		{name: "STOREPASS", value: "hunter2", want: mask},
		{name: "JAAS", value: `PlainLoginModule required user_admin="hunter2";`, want: `PlainLoginModule required user_admin="` + mask + `";`},
		{name: "SORT_KEY", value: "price", want: "price"},
		{name: "BYPASS", value: "cache", want: "cache"},
		{name: "stripeKey", value: "hunter2", want: mask},
		{name: "Authorization", value: "hunter2", want: mask},
		{name: "OTEL_EXPORTER_OTLP_HEADERS", value: "team=hunter2", want: mask},
		{name: "SIGNER", value: hex, want: mask},
		{name: "checksum/secret", value: hex, want: hex},
		{name: "GIT_COMMIT", value: hex, want: hex},
		{name: "MAX_TOKENS", value: "4096", want: "4096"},
		{name: "AUTH_SERVICE_ADDR", value: "auth:50051", want: "auth:50051"},
		{name: "KEYCLOAK_REALM", value: "shop", want: "shop"},
	} {
		assert.Equal(t, tc.want, Value(tc.name, tc.value), tc.name)
	}
}

func TestCredentialsAreMaskedInFilesAndMessages(t *testing.T) {
	for _, format := range []string{
		"https://%s@o1.ingest.sentry.example/42",
		`dsn=https\://%s@sentry.example/42`,
		"http://app:%s@db",
		"failed: app --db-password %s --port 80",
		"password: %s",
		"GET /a?api_key=%s&page=2",
		`{"name":"DB_PASSWORD","value":"%s"}`,
		`patch: "{\"name\":\"DB_PASSWORD\",\"value\":\"%s\"}"`,
		`patch: "{\"args\":[\"--token\",\"%s\"]}"`,
		`core.EnvVar{Name:"DB_PASSWORD", Value:"%s"}`,
		`containers[0].env[1].value: Invalid value: "%s": too long`,
		"<property>\n <name>fs.s3a.secret.key</name>\n <description>A key.</description>\n <value>%s</value>\n</property>",
		"<p><value>%s</value><name>db.password</name></p><p><value>5</value><name>retries</name></p>",
		"<p><name>retries</name><value>5</value></p><p><name>db.password</name><value>%s</value></p>",
		"<param-name>apiToken</param-name><param-value>%s</param-value>",
		"<dict><key>Debug</key><true/><key>Password</key><string>%s</string></dict>",
		`<property name="db.password" value="%s"/><property name="retries" value="5"/>`,
		`<property value='%s' type="text" name='db.password' />`,
		`<add key="ApiKey" value="%s"/><add key="Retries" value="5"/>`,
		`<entry key="db.password">%s</entry>`,
		`<setting name="Password" serializeAs="String"><value>%s</value></setting>`,
		"<p><name>db.password</name><value>%s",
		"<p><value>%s</value><na",
		"headers map[Accept:[*/*] X-Api-Key:[%s] X-Request-Id:[a1b2c3d4]]",
		"map[Authorization:[Token %s]]|map[Authorization:[%s]]",
		"map[Cookie:[a=b; id=%s]]|map[Cookie:[%s]]",
		"map[accept:json x-api-key:%s]",
		`http.Header{"X-Api-Key":[]string{"%s"}, "A":[]string{"b"}}|http.Header{"X-Api-Key":%s, "A":[]string{"b"}}`,
		"[('Authorization', 'Token %s')]|[('Authorization', '%s')]",
		"[(b'host', b'a'), (b'x-api-key', b'%s')]",
		"{b'x-api-key': b'%s', b'host': b'a'}",
		`[Accept:"*/*", X-Api-Key:"%s"]`,
		"{Accept=[*/*], Cookie=[id=%s]}|{Accept=[*/*], Cookie=%s}",
		"{Accept=json, Authorization=Token %s}|{Accept=json, Authorization=%[1]s %[1]s}",
		"sent Cookie: theme=dark; id=%s to a|sent Cookie: %s to a",
		"{ host: 'a', authorization: 'Token %s' }|{ host: 'a', authorization: '%s' }",
		"[ 'Host', 'a', 'X-Auth-Token', '%s' ]",
		"{ name: 'authorization', value: '%s' }",
		"redirect=postgres%%3A%%2F%%2Fapp%%3A%s%%40pg&page=2",
		"to=postgres%%253a%%252f%%252fapp%%253a%s%%2540pg",
		"next=%%2Fa%%3Ftoken%%3D%[1]s%%26page%%3D2%%26api_key%%3D%[1]s",
		"body=%%7B%%22password%%22%%3A+%%22%s%%22%%7D 100%%",
		"Incorrect API key provided: %s. See the documentation.",
		"Invalid API key: %s",
		`the access token is not valid: "%s"`,
		"bad credentials: %s",
		"the new password is %s",
		"env DB_PASSWORD was set to %s",
		"set DB_PASSWORD: old -> %s, POOL: 5 -> 20|set DB_PASSWORD: %[1]s -> %[1]s, POOL: 5 -> 20",
		"set db.password='a b' → '%s'|set db.password=%[1]s → %[1]s",
		"changed DB_PASSWORD from old to %s.|changed DB_PASSWORD from %[1]s to %[1]s.",
		"the API key was rotated from %[1]s to %[1]s",
		"postgres://app:pa@ss/%s@pg/shop|postgres://app:%s@pg/shop",
		"redis://:p/a@s.s/%s@cache:6379/0?client=a@b|redis://:%s@cache:6379/0?client=a@b",
		"https://app:pa@ss/%s@api.example/a|https://app:%s@api.example/a",
		"https://app:%s@registry.example/@scope/name",
		"amqp://a:%[1]s@one/v;amqp://b:%[1]s@two/v",
	} {
		// The expected result follows a bar if more than the placeholder is masked.
		formats := strings.Split(format, "|")
		in, want := fmt.Sprintf(formats[0], "hunter2"), fmt.Sprintf(formats[len(formats)-1], mask)

		for _, maskText := range []func(string) string{Text, Message} {
			assert.Equal(t, want, maskText(in))
			assert.Equal(t, want, maskText(want), "masking must be idempotent")
		}
	}

	assert.Equal(t, "<name>password</name><value>xxxxx</value>", Message("<name>password</name><value><![CDATA[a<b>c]]></value>"))
}

func TestMessageMasksTokensInPaths(t *testing.T) {
	for _, format := range []string{
		"POST https://api.telegram.org/bot123456789:%s/sendMessage",
		"POST https://discord.example/api/webhooks/1234567890123456789/%s: 404",
		"GET /v1/token/%s/status",
		"POST https://mainnet.infura.io/v3/%s failed",
	} {
		want := fmt.Sprintf(format, mask)
		assert.Equal(t, want, Message(fmt.Sprintf(format, strings.Repeat("aB3dE", 7))))
		assert.Equal(t, want, Message(want), "masking must be idempotent")
	}
}

func TestMessageMasksVendorTokens(t *testing.T) {
	for _, token := range []string{
		"ghp_" + strings.Repeat("a1", 18),
		"hf_" + strings.Repeat("ab", 17),
		"glpat-" + strings.Repeat("a1", 10),
		"AKIA" + strings.Repeat("A2", 8),
		"dop_v1_" + strings.Repeat("a1", 32),
		"sk_live_" + strings.Repeat("a1", 12),
	} {
		assert.Equal(t, "rejected (xxxxx), then xxxxx.", Message("rejected ("+token+"), then "+token+"."))
	}
}

func TestMessageMasksLettersAfterAHeaderOrAPassword(t *testing.T) {
	assert.Equal(t, "X-Api-Key: xxxxx X-Auth-Token: xxxxx password: xxxxx was sent", Message("X-Api-Key: abc X-Auth-Token: letters password: openSesame was sent"))
	assert.Equal(t, "password: must be longer; using password: YES)", Message("password: must be longer; using password: YES)"))
}

func TestMessageKeepsProseAndIdentifiers(t *testing.T) {
	hex := strings.Repeat("0a", 16)
	for _, s := range []string{
		`password authentication failed for user "cart"`,
		"Basic authentication failed: invalid token: expired",
		"auth: dial tcp 10.0.0.1:443: connection refused",
		"Deployment shop/api-token: spec.template.spec.containers[app1].env[TIMEOUT].value from 3s to 5ms",
		"Errors in token: 30% of requests fail in trace " + hex,
		"Deploy of datadog-agent:" + hex + " with shop/cart@sha256:" + hex + hex,
		"request req_aB3dE9fGh1JkLm4nOp7QrS2t failed",
		"tss_requests_in_flight_per_instance rose",
		"map[Accept:[*/*] X-Request-Id:[" + hex + "]]",
		`allowed headers: ["Authorization", "X-B3-TraceId", "Cookie", "Content-Type"]`,
		"Authorization: denied by policy shop-admin",
		"Unexpected token: '<' at position 0",
		"GET /api/traces/" + hex + " and /v1/tokens/ce41d2f0-1f3a-4c1a-9d2e-1a7fb0db3c55",
		"GET /api/v1/namespaces/shop/secrets/sh-helm-release-v1-cart-v12",
		"GET /a?next=http%3A%2F%2Fauth%3A8080%2Fa%3Fq%3Da+b took 50% of %zz%4",
		"secret not found: db-creds-v2",
		"token expired: 2026-01-02T03:04:05Z, token is expired: 1h23m45s",
		"token rejected for request: " + hex,
		"token is invalid: SignatureDoesNotMatch",
		"duplicate key: order12345",
		"failed to send the token from cart to auth",
		"Deploy of auth from 3f2a9c1d to 4b3c2d1e",
		"TOKEN_TTL: 3600 -> 60, MAX_TOKENS from 4096 to 512, AUTH from true to false",
		"spec.containers[a].env[DB_PASSWORD].valueFrom.secretKeyRef.key from password to password2",
		"spec.volumes[tls].secret.secretName from tls-7c9d6f5b8d to tls-5b8d7c9d6f",
		"no FOREIGN KEY from orders to users",
		"web -> auth -> api-token -> postgres",
		"data.site.xml from <value>5</value> to <value>6</value>",
	} {
		assert.Equal(t, s, Message(s))
	}
}

func TestObjectAndFieldAgree(t *testing.T) {
	const object = `{
		"metadata": {"annotations": {"example.com/token": "%[1]s", "team": "shop", "a/last-applied-configuration": "%[1]s"}},
		"data": {"app.ini": "password = %[1]s\nretries = 5", "name": "cart", "value": "5", "api.key": "%[1]s"},
		"containers": [{
			"name": "auth", "image": "cart:0123456789abcdef0123456789abcdef",
			"command": ["mysql", "--password=%[1]s"],
			"args": ["--token", "%[2]s", "--port", "80", "http://app:%[1]s@db"],
			"env": [{"name": "DB_PASSWORD", "value": "%[1]s"}, {"name": "TIMEOUT", "value": "5ms"}],
			"livenessProbe": {"httpGet": {"path": "/?token=%[1]s", "httpHeaders": [{"name": "Authorization", "value": "%[1]s"}]}},
			"readinessProbe": {"exec": {"command": ["redis-cli", "-a", "%[2]s"]}}
		}]}`
	decode := func(secret, secretAfterFlag string) (v any) {
		require.NoError(t, json.Unmarshal(fmt.Appendf(nil, object, secret, secretAfterFlag), &v))
		return v
	}

	original := decode("hunter2", "hunter2")
	require.Equal(t, decode(mask, mask), Object("spec", original))
	require.Equal(t, decode("hunter2", "hunter2"), original, "the argument must not be modified")

	want := objectdiff.Flatten("spec", decode(mask, "hunter2"))
	for path, value := range objectdiff.Flatten("spec", original) {
		assert.Equal(t, want[path], Field(path, value), path)
		assert.NotContains(t, UncheckedField(path, value), "hunter2", path)
	}
}

func TestObjectMasksPasswordOfMySQLClient(t *testing.T) {
	assert.Equal(t, []any{"exec", "mysql", "-uroot", mask}, Object("args", []any{"exec", "mysql", "-uroot", "-phunter2"}))
}

func TestMessageMasksQuotedRedisArguments(t *testing.T) {
	const prefix = "ERR unknown command 'AUTH', with args beginning with: "
	require.Equal(t, prefix+mask, Message(prefix+"'default' 'hunter2'"))

	const harmless = "ERR unknown command 'JSON.GET', with args beginning with: 'cart'"
	require.Equal(t, harmless, Message(harmless))
}

func TestCredentialAfterASpaceIsMaskedInProse(t *testing.T) {
	for text, want := range map[string]string{
		"aws_secret_access_key abcDEFghi/K7JKLmnoPQRstuVWXyzEXAMPLE rejected": "aws_secret_access_key xxxxx rejected",
		"redis AUTH hunter2 failed":                       "redis AUTH xxxxx failed",
		"unknown key AKIA" + strings.Repeat("Q", 16):      "unknown key xxxxx",
		"refresh_token expired, and AUTH failed with 535": "refresh_token expired, and AUTH failed with 535",
	} {
		require.Equal(t, want, Message(text))
	}
}
