package text

import (
	"fmt"
	"strings"
)

// maxNames is how many names a list shows.
const maxNames = 5

// Names lists the first few names on one line, and counts the rest.
func Names[T ~string](names []T) string {
	var shown []string
	for _, name := range names[:min(len(names), maxNames)] {
		shown = append(shown, OnLine([]byte(name)))
	}
	if more := len(names) - len(shown); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), more)
	}
	return strings.Join(shown, ", ")
}
