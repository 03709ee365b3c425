package text

import (
	"encoding/base64"
	"strconv"
	"unicode/utf8"
)

// OrBase64 returns bytes for JSON output: as text, or in base64 if they are not UTF-8. One of the
// two results is nil.
func OrBase64(b []byte) (text, base *string) {
	s := string(b)
	if utf8.ValidString(s) {
		return &s, nil
	}
	s = base64.StdEncoding.EncodeToString(b)
	return nil, &s
}

// OnLine formats bytes as one field of a line. They are returned unchanged if they are printable
// and unambiguous, and otherwise as a quoted Go string.
func OnLine(b []byte) string {
	s := string(b)
	if s == "" || s[0] == '"' || !utf8.ValidString(s) {
		return strconv.Quote(s)
	}
	for _, r := range s {
		if !strconv.IsPrint(r) {
			return strconv.Quote(s)
		}
	}
	return s
}
