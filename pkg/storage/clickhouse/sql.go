package clickhouse

import (
	"context"
	"strings"
)

// SQL is a statement or a part of one. Args holds a value for each ? in Text.
type SQL struct {
	Text string
	Args []any
}

// Bind returns text with one argument for each ?. An argument of type SQL is inserted in its place,
// and any other is a bound value. text must not contain user input or other question marks.
func Bind(text string, args ...any) SQL {
	var b strings.Builder
	var bound []any
	for _, arg := range args {
		before, after, _ := strings.Cut(text, "?")
		nested, ok := arg.(SQL)
		if !ok {
			nested = SQL{"?", []any{arg}}
		}
		b.WriteString(before)
		b.WriteString(nested.Text)
		text, bound = after, append(bound, nested.Args...)
	}
	return SQL{b.String() + text, bound}
}

// And returns the conjunction of conditions, which is true if there are none.
func And(conditions ...SQL) SQL { return join(conditions, " AND ", "1", "0") }

// Or returns the disjunction of conditions, which is false if there are none.
func Or(conditions ...SQL) SQL { return join(conditions, " OR ", "0", "1") }

// Not returns the negation of a condition.
func Not(condition SQL) SQL { return Bind("NOT (?)", condition) }

// Each scans each row of a result into dest and then calls visit, unless it is nil.
func (db *DB) Each(ctx context.Context, query SQL, dest []any, visit func() error) error {
	rows, err := db.Query(ctx, query.Text, query.Args...)
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		if visit == nil {
			continue
		}
		if err := visit(); err != nil {
			return err
		}
	}
	return rows.Err()
}

func join(conditions []SQL, operator, neutral, absorbing string) SQL {
	var texts []string
	var args []any
	for _, c := range conditions {
		if c.Text == absorbing {
			return c
		}
		if c.Text != neutral {
			texts, args = append(texts, "("+c.Text+")"), append(args, c.Args...)
		}
	}
	if len(texts) == 0 {
		return SQL{Text: neutral}
	}
	return SQL{"(" + strings.Join(texts, operator) + ")", args}
}
