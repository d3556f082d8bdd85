package settings

import (
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/prometheus/common/model"
)

// Units returns the Kong option that parses time.Duration values with ParseDuration, and integers
// that have the tag type:"bytes" with ParseBytes.
func Units() kong.Option {
	return kong.OptionFunc(func(k *kong.Kong) error {
		if err := kong.TypeMapper(reflect.TypeFor[time.Duration](), integerMapper("duration", ParseDuration)).Apply(k); err != nil {
			return err
		}
		return kong.NamedMapper("bytes", integerMapper("size", ParseBytes)).Apply(k)
	})
}

func integerMapper[T ~int64](kind string, parse func(string) (T, error)) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		var text string
		if err := ctx.Scan.PopValueInto(kind, &text); err != nil {
			return err
		}

		v, err := parse(text)
		if err != nil {
			return err
		}
		if target.OverflowInt(int64(v)) {
			return fmt.Errorf("%s %q is too large", kind, text)
		}
		target.SetInt(int64(v))
		return nil
	}
}

// ParseDuration parses a duration in the syntax of Go (1.5h) or Prometheus (7d, 2w, 1y, 1d12h). A
// day has 24 hours and a year has 365 days.
func ParseDuration(s string) (time.Duration, error) {
	if d, err := time.ParseDuration(s); err == nil {
		return d, nil
	}

	d, err := model.ParseDuration(s)
	if err != nil {
		return 0, fmt.Errorf("expected a duration such as 30s, 1h30m or 7d (units: ms, s, m, h, d, w, y), got %q", s)
	}
	return time.Duration(d), nil
}

// FormatDuration formats d without zero components and with days as the largest unit, such as 1d12h.
// ParseDuration restores d exactly.
func FormatDuration(d time.Duration) string {
	if d <= 0 || d%time.Millisecond != 0 {
		return d.String()
	}
	var b strings.Builder
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"m", time.Minute}, {"s", time.Second}, {"ms", time.Millisecond}} {
		if d >= unit.length {
			fmt.Fprintf(&b, "%d%s", d/unit.length, unit.name)
			d %= unit.length
		}
	}
	return b.String()
}

// Bytes is a size in bytes.
type Bytes int64

// byteUnits is ordered by decreasing size.
var byteUnits = []struct {
	name string
	size Bytes
}{
	{"EiB", 1 << 60},
	{"EB", 1e18},
	{"PiB", 1 << 50},
	{"PB", 1e15},
	{"TiB", 1 << 40},
	{"TB", 1e12},
	{"GiB", 1 << 30},
	{"GB", 1e9},
	{"MiB", 1 << 20},
	{"MB", 1e6},
	{"KiB", 1 << 10},
	{"kB", 1e3},
	{"B", 1},
}

var sizePattern = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?([A-Za-z]*)$`)

// ParseBytes parses a number of bytes with an optional binary (2GiB) or decimal (2GB) unit. Case is
// ignored, and the final B is optional, as in Kubernetes. A fraction of a byte is rounded down.
func ParseBytes(s string) (Bytes, error) {
	if match := sizePattern.FindStringSubmatch(s); match != nil {
		for _, unit := range byteUnits {
			if !strings.EqualFold(match[2], unit.name) && !strings.EqualFold(match[2]+"B", unit.name) {
				continue
			}

			n, _ := new(big.Rat).SetString(match[1]) // the pattern matches only decimal numbers
			size := new(big.Int).Mul(n.Num(), big.NewInt(int64(unit.size)))
			if !size.Quo(size, n.Denom()).IsInt64() {
				return 0, fmt.Errorf("size must be less than 8EiB, got %q", s)
			}
			return Bytes(size.Int64()), nil
		}
	}
	return 0, fmt.Errorf("expected a size such as 4096, 512MiB or 2GB (units: KiB, MiB, GiB, TiB, kB, MB, GB, TB), got %q", s)
}

// String formats b in the largest unit that represents it exactly, such as 1536MiB.
func (b Bytes) String() string {
	for _, unit := range byteUnits {
		if b != 0 && b%unit.size == 0 {
			return fmt.Sprintf("%d%s", b/unit.size, unit.name)
		}
	}
	return "0"
}
