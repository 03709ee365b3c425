package overview

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/serve/web"
)

// rateText formats a number per second; small ones have a decimal.
func rateText(rate float64) string {
	if rate < 9.95 && rate >= 0.05 {
		return strconv.FormatFloat(rate, 'f', 1, 64)
	}
	return web.Count(uint64(math.Round(rate)))
}

// maxNames is how many names a text lists.
const maxNames = 6

// namesText lists up to maxNames names, and counts the rest.
func namesText(names []string) string {
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames-1], ", "), len(names)-maxNames+1)
	}
	return strings.Join(names, ", ")
}

// plural formats a count with a singular or plural noun.
func plural(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// cellText formats a cell of a Table.
func cellText(cell any) string {
	switch n := cell.(type) {
	case int:
		return signedText(int64(n))
	case int32:
		return signedText(int64(n))
	case int64:
		return signedText(n)
	case uint64:
		return web.Count(n)
	}
	return fmt.Sprint(cell)
}

func signedText(n int64) string {
	if n < 0 {
		return "-" + web.Count(uint64(-n))
	}
	return web.Count(uint64(n))
}

// isNumber reports whether a cell is a whole number.
func isNumber(cell any) bool {
	switch cell.(type) {
	case int, int32, int64, uint64:
		return true
	}
	return false
}
