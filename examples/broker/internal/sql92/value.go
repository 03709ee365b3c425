package sql92

import (
	"cmp"
	"errors"
	"math"
	"strconv"
	"strings"
	"unicode"
)

// kind is the type of a value. The numeric kinds are Java's, and widen in this order.
type kind uint8

const (
	null kind = iota
	boolean
	text
	integer // 32 bits
	long
	double
)

// value is the result of an expression. The zero value is NULL.
type value struct {
	kind kind
	n    int64 // of a boolean (0 or 1), integer or long
	x    float64
	s    string
}

func truth(b bool) value {
	if b {
		return value{kind: boolean, n: 1}
	}
	return value{kind: boolean}
}

func (v value) is(b bool) bool { return v.kind == boolean && (v.n == 1) == b }

func (v value) isNumber() bool { return v.kind >= integer }

func (v value) float() float64 {
	if v.kind == double {
		return v.x
	}
	return float64(v.n)
}

// compare orders two values that are not NULL. A string is converted to the type of the other
// value, and ok is false if that fails.
func compare(a, b value) (order int, ok bool) {
	ok = true
	switch {
	case a.kind == text && b.kind == text:
		return strings.Compare(a.s, b.s), true
	case a.kind == boolean && b.kind == text: // RocketMQ converts only a string on the left to a boolean
		return 0, false
	case a.kind == text:
		a, ok = convert(a.s, b.kind)
	case b.kind == text:
		b, ok = convert(b.s, a.kind)
	}
	switch {
	case a.isNumber() != b.isNumber():
		return -1, ok
	case a.kind == double || b.kind == double:
		return compareDoubles(a.float(), b.float()), ok
	}
	return cmp.Compare(a.n, b.n), ok
}

// compareDoubles is Java's total order: -0 is less than 0, and NaN is greater than all numbers.
func compareDoubles(a, b float64) int {
	if a == 0 && b == 0 {
		return cmp.Compare(math.Copysign(1, a), math.Copysign(1, b))
	}
	return cmp.Compare(-b, -a) // cmp.Compare puts NaN first
}

// convert parses a string as Java's Boolean, Integer, Long or Double does.
func convert(s string, to kind) (value, bool) {
	switch to {
	case boolean:
		return truth(strings.EqualFold(s, "true")), true
	case double:
		x, ok := parseDouble(s)
		return value{kind: double, x: x}, ok
	}
	n, err := strconv.ParseInt(strings.Map(asciiDigit, s), 10, 64)
	return value{kind: to, n: n}, err == nil && (to == long || n == int64(int32(n)))
}

// asciiDigit maps the decimal digits of other scripts, which Java accepts in integers, to ASCII.
func asciiDigit(r rune) rune {
	if r > unicode.MaxASCII && unicode.IsDigit(r) {
		for _, digits := range unicode.Nd.R16 {
			if r <= rune(digits.Hi) {
				return '0' + (r-rune(digits.Lo))%10
			}
		}
	}
	return r
}

func parseDouble(s string) (float64, bool) {
	s = strings.TrimFunc(s, func(r rune) bool { return r <= ' ' })
	unsigned := s
	if s != "" && (s[0] == '+' || s[0] == '-') {
		unsigned = s[1:]
	}
	switch {
	case unsigned == "NaN":
		return math.NaN(), true
	case unsigned == "Infinity":
	case unsigned == "" || (!isDigit(unsigned[0]) && unsigned[0] != '.') || strings.Contains(s, "_"):
		return 0, false
	case strings.IndexByte("fFdD", s[len(s)-1]) >= 0:
		s = s[:len(s)-1]
	}
	x, err := strconv.ParseFloat(s, 64)
	return x, err == nil || errors.Is(err, strconv.ErrRange)
}
