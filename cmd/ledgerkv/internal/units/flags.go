package units

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ByteSize is a flag for a number of bytes, such as 10GiB.
type ByteSize uint64

var byteUnits = []struct {
	name  string
	bytes float64
}{
	{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10},
}

// String formats the size with the largest unit that does not exceed it.
func (b *ByteSize) String() string {
	for _, u := range byteUnits {
		if float64(*b) >= u.bytes {
			return strings.TrimSuffix(strconv.FormatFloat(float64(*b)/u.bytes, 'f', 1, 64), ".0") + " " + u.name
		}
	}
	return fmt.Sprint(uint64(*b))
}

// Set parses a size.
func (b *ByteSize) Set(s string) error {
	n, err := Size(s)
	*b = ByteSize(n)
	return err
}

// DescribeSize returns a number of bytes with its unit.
func DescribeSize(bytes uint64) string {
	if bytes < 1<<10 {
		return fmt.Sprintf("%d B", bytes)
	}
	return (*ByteSize)(&bytes).String()
}

// Lifetime is a flag for a long duration, such as 90d.
type Lifetime time.Duration

// String implements flag.Value.
func (l *Lifetime) String() string {
	if *l == 0 {
		return ""
	}
	return time.Duration(*l).String()
}

// Set implements flag.Value.
func (l *Lifetime) Set(s string) error {
	d, err := Duration(s)
	if err != nil || d < time.Second {
		return fmt.Errorf("expected a time such as 90d or 12h")
	}
	*l = Lifetime(d)
	return nil
}
