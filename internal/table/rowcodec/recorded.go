package rowcodec

import (
	"slices"
	"strings"
)

// Lacks reports whether a path that is recorded with these kinds may stand for a field that the type described
// by r does not have.
func (r Recorded) Lacks(path string, kinds []string) bool {
	switch {
	case IsRecord(path):
		return slices.ContainsFunc(kinds, func(field string) bool {
			_, has := slices.BinarySearch(r[path], field)
			return !has
		})
	case path == restPath, strings.HasSuffix(path, "()"):
		// The fields beyond maxKinds, and those of a recursive type's repetition, have no paths of their own.
		return slices.ContainsFunc(kinds, func(kind string) bool {
			hidesFields := strings.HasPrefix(kind, digestKind) || strings.HasPrefix(kind, repetitionKind)
			return hidesFields && !slices.Contains(r[path], kind)
		})
	case strings.HasSuffix(path, "[]"), strings.HasSuffix(path, "[key]"):
		return false // Elements and keys are not fields.
	}
	return len(kinds) > 0 && r[path] == nil
}
