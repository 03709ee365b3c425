package text

import (
	"bytes"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// ASCIIWriter writes JSON in ASCII, by escaping all other characters. A shell can then redirect it unharmed: Windows
// PowerShell decodes a program's output with a code page. Each Write must have whole characters.
type ASCIIWriter struct{ To io.Writer }

// Write implements io.Writer.
func (w ASCIIWriter) Write(json []byte) (int, error) {
	first := bytes.IndexFunc(json, func(c rune) bool { return c >= utf8.RuneSelf })
	if first < 0 {
		return w.To.Write(json)
	}
	out := bytes.Clone(json[:first])
	for _, c := range string(json[first:]) {
		if c < utf8.RuneSelf {
			out = append(out, byte(c))
			continue
		}
		for _, unit := range utf16.AppendRune(nil, c) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	if _, err := w.To.Write(out); err != nil {
		return 0, err
	}
	return len(json), nil
}
