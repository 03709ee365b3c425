package units

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

var errSize = errors.New("expected a number of bytes such as 500MB or 10GiB")

// sizeUnits are in lower case, without the final B.
var sizeUnits = map[string]float64{
	"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// Size parses a number of bytes, such as 4096, 500MB or "1.5 GiB". Case does not matter, and the B may
// be omitted as in Kubernetes: 1G is 10⁹, and 1Gi is 2³⁰. A size with a unit must be below 2⁶³.
func Size(text string) (uint64, error) {
	text = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(text)), "b")
	number := strings.TrimRight(text, "kmgti")
	unit, known := sizeUnits[text[len(number):]]
	number = strings.TrimSpace(number)
	if n, err := strconv.ParseUint(number, 10, 64); err == nil && unit == 1 {
		return n, nil
	}
	n, err := strconv.ParseFloat(number, 64)
	if !known || err != nil || n < 0 || n*unit >= math.MaxInt64 || math.IsNaN(n) {
		return 0, errSize
	}
	return uint64(math.Round(n * unit)), nil
}
