package redact

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTextMasksCredentials(t *testing.T) {
	for in, want := range map[string]string{
		"postgres://cart:hunter2@db:5432/cart?sslmode=disable":  "postgres://cart:xxxxx@db:5432/cart?sslmode=disable",
		"amqp://cart:hun/ter2@broker":                           "amqp://cart:xxxxx@broker",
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
		"id ghp_" + strings.Repeat("a", 20):                     "id xxxxx",
		"id aB3dE9fGh1JkLm4nOp7QrS2t":                           "id xxxxx",
	} {
		assert.Equal(t, want, Text(in))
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

func TestArgsMasksValuesOfFlags(t *testing.T) {
	assert.Equal(t, []string{"--token", mask, "--port", "80", "--password=" + mask, "run"},
		Args([]string{"--token", "hunter2", "--port", "80", "--password=hunter2", "run"}))
	assert.Equal(t, []string{"exec", "mysql", "-uroot", mask}, Args([]string{"exec", "mysql", "-uroot", "-phunter2"}))
}
