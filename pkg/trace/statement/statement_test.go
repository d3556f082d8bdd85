package statement

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestNormalize(t *testing.T) {
	for _, c := range []struct{ system, text, want string }{
		{system: "postgresql", text: "SELECT id\n  FROM t2 WHERE lower(email) = $1 LIMIT 20", want: "SELECT id FROM t2 WHERE lower(email) = ? LIMIT ?"},
		{system: "postgresql", text: `SELECT "u"."id" FROM "u" WHERE name = 'O''Neil' AND x = 1.5e3`, want: `SELECT "u"."id" FROM "u" WHERE name = ? AND x = ?`},
		{system: "postgresql", text: `/* user='ann' */ UPDATE f SET dir = 'C:\', key = 'value'`, want: "UPDATE f SET dir = ? ..."},
		{system: "postgresql", text: "SELECT f($tag$value$tag$)", want: "SELECT f(?)"},
		{system: "postgresql", text: "DELETE FROM t WHERE id IN (1, 2, 3)", want: "DELETE FROM t WHERE id IN (?)"},
		{system: "mysql", text: "select `a` from b where c = \"value\" and d = 0xCAFE -- ann's\nand e = 'value'", want: "select `a` from b where c = ? and d = ? and e = ?"},
		{system: "mysql", text: `INSERT INTO t VALUES ('it\'s a value')`, want: "INSERT INTO t VALUES (? ..."},
		{system: "oracle", text: "SELECT q'[it's a value]' FROM dual", want: "SELECT ? ..."},
		{system: "mssql", text: "EXEC pay @card = '" + strings.Repeat("value ", 2000) + "'", want: "EXEC pay @card = ? ..."},
		{system: "mysql", text: "SELECT " + strings.Repeat("a, ", 30) + "b FROM t WHERE c = 1", want: "SELECT ... FROM t WHERE c = ?"},
		{system: "mysql", text: "BEGIN"},
		{system: "redis", text: "SET session value"},
		{system: "mongodb", text: `{"find": "users", "filter": {"name": "value"}}`},
	} {
		assert.Equal(t, c.want, Normalize(c.system, c.text))
	}
}

func TestMaskIn(t *testing.T) {
	for _, c := range []struct{ source, message, want string }{
		{
			source:  "knex 3",
			message: "Error: select `u`.`id` from `u` where `name` = 'a - b' limit 1 - Unknown column 'u.id' in 'SELECT'",
			want:    "Error: Unknown column 'u.id' in 'SELECT'",
		},
		{
			source:  "SQLAlchemy 2",
			message: "UndefinedColumn: column u.id does not exist\nLINE 1: ... WHERE name = 'ann'\n[SQL: SELECT u.id FROM u]\n[parameters: {'name': 'ann'}]",
			want:    "UndefinedColumn: column u.id does not exist",
		},
		{source: "a statement at the end", message: "failed: DELETE FROM u WHERE name = 'ann'", want: "failed: DELETE FROM u WHERE name = ?"},
		{source: "a subtraction", message: "UPDATE u SET n = n - m WHERE name = 'ann'", want: "UPDATE u SET n = n - m WHERE name = ?"},
		{source: "prose", message: "can't select a server from 3 candidates", want: "can't select a server from 3 candidates"},
	} {
		assert.Equal(t, c.want, MaskIn(c.message), c.source)
	}
}

func TestMaskInRemovesRepeatedValues(t *testing.T) {
	for message, want := range map[string]string{
		`invalid input syntax for type integer: "card-4111"`:             `invalid input syntax for type integer: ?`,
		`invalid input value for enum mood: "ann"`:                       `invalid input value for enum mood: ?`,
		`value "99999999999" is out of range for type integer`:           `value ? is out of range for type integer`,
		`DETAIL: Key (email)=(ann@example.com) already exists.`:          `DETAIL: Key (email)=(?) already exists.`,
		`Duplicate entry 'ann@example.com' for key 'users.email'`:        `Duplicate entry ? for key 'users.email'`,
		`Incorrect integer value: 'ann' for column 'age' at row 1`:       `Incorrect integer value: ? for column 'age' at row 1`,
		`E11000 duplicate key error index: email_1 dup key: { e: "an" }`: `E11000 duplicate key error index: email_1 dup key: ?`,
		`column "total" does not exist`:                                  `column "total" does not exist`,
		`duplicate key value violates unique constraint "users_pkey"`:    `duplicate key value violates unique constraint "users_pkey"`,
	} {
		require.Equal(t, want, MaskIn(message))
	}
}
