package logging

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxQuoted is how many characters of a key, name or value a message repeats.
const maxQuoted = 256

// Brief returns the beginning of a key, name or value that may be too long for a message.
func Brief[T ~string | ~[]byte](text T) string {
	brief := fmt.Sprintf("%.*s", maxQuoted, text)
	if len(brief) < len(text) {
		brief += "..."
	}
	return brief
}

// Shorten cuts each long quoted part of a message, and adds its size.
func Shorten(message string) string {
	var out strings.Builder
	for len(message) > maxQuoted {
		start := strings.IndexByte(message, '"')
		if start < 0 {
			break
		}
		out.WriteString(message[:start])
		quoted, err := strconv.QuotedPrefix(message[start:])
		if err != nil {
			quoted = `"`
		}
		message = message[start+len(quoted):]
		if whole, _ := strconv.Unquote(quoted); utf8.RuneCountInString(whole) > maxQuoted {
			quoted = fmt.Sprintf("%.*q... (%d bytes)", maxQuoted, whole, len(whole))
		}
		out.WriteString(quoted)
	}
	return out.String() + message
}
