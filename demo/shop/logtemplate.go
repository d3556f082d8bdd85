package shop

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"
)

// expandTemplate substitutes the placeholders in a log message and also returns their values as
// attributes. {id} is the job ID; {item}, {user}, {card}, {count}, {ms} and {amount} are random.
func expandTemplate(text string, j job, r *random) (string, []slog.Attr) {
	var b strings.Builder
	var attrs []slog.Attr
	for {
		before, rest, found := strings.Cut(text, "{")
		b.WriteString(before)
		if !found {
			return b.String(), attrs
		}

		name, after, _ := strings.Cut(rest, "}")
		value := placeholderValue(name, j, r)
		b.WriteString(value)
		attrs = append(attrs, slog.String("shop."+name, value))
		text = after
	}
}

func placeholderValue(name string, j job, r *random) string {
	switch name {
	case "id":
		return j.id
	case "item":
		return newItem(r)
	case "user":
		return fmt.Sprintf("user-%05d", r.intN(100_000))
	case "card":
		return fmt.Sprintf("%04d", r.intN(10_000))
	case "count":
		return strconv.Itoa(1 + r.intN(9))
	case "ms":
		return strconv.Itoa(1 + r.intN(40))
	case "amount":
		return fmt.Sprintf("%d.%02d", 5+r.intN(400), r.intN(100))
	default:
		return "{" + name + "}"
	}
}

func newItem(r *random) string  { return fmt.Sprintf("sku-%04d", r.intN(2_000)) }
func newOrder(r *random) string { return fmt.Sprintf("%08x", r.intN(1<<32)) }
