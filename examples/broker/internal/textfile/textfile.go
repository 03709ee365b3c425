package textfile

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrNotUTF8 means that a file has another encoding, and no byte-order mark.
var ErrNotUTF8 = errors.New("the text is not UTF-8; save the file as UTF-8")

// Decode returns a file's text in UTF-8, with LF as the line ending. Its errors name the line, and quote nothing.
//
// comment matches where a line's comment begins. What is not printable from there on becomes U+FFFD, which the
// caller must refuse in a value, since only its parser knows for sure what a comment is.
func Decode(file string, comment *regexp.Regexp) (string, error) {
	text, _, err := transform.String(encoding.BOMOverride(transform.Nop), file)
	if err != nil {
		return "", err
	}
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
	for i, line := range lines {
		end := len(line)
		if at := comment.FindStringIndex(line); at != nil {
			end = at[0]
		}
		// Zeros are a sign of UTF-16 or UTF-32, in which ASCII would pass for UTF-8.
		if !utf8.ValidString(line[:end]) || strings.Contains(line[:end], "\x00") {
			return "", fmt.Errorf("line %d: %w", i+1, ErrNotUTF8)
		}
		lines[i] = line[:end] + strings.Map(printable, line[end:])
	}
	return strings.Join(lines, "\n"), nil
}

func printable(c rune) rune {
	if unicode.IsGraphic(c) || c == '\t' {
		return c
	}
	return utf8.RuneError
}
