package kvlimit

import "fmt"

// Excess describes an amount that is over its limit, for the Problem of a model.InvalidError.
func Excess(unit string, most, found int) string {
	return fmt.Sprintf("expected at most %d %s, found %d", most, unit, found)
}
