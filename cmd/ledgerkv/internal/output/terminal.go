package output

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Terminal writes to a terminal and escapes control characters: one in a value or a name could move
// the cursor or rename the window.
type Terminal struct {
	// File is the terminal without escaping.
	File io.Writer

	mu sync.Mutex
	// rest holds the first bytes of a character that has been written only in part.
	rest []byte
}

// EscapeOnTerminal wraps f if it is a terminal.
func EscapeOnTerminal(f *os.File) io.Writer {
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return f
	}
	if null, err := os.Stat(os.DevNull); err == nil && os.SameFile(info, null) { // a device that shows nothing
		return f
	}
	return &Terminal{File: f}
}

// IsTerminal reports whether EscapeOnTerminal has found w to be a terminal.
func IsTerminal(w io.Writer) bool {
	_, ok := w.(*Terminal)
	return ok
}

// Unescaped returns w without the escaping of control characters.
func Unescaped(w io.Writer) io.Writer {
	if t, ok := w.(*Terminal); ok {
		return t.File
	}
	return w
}

// Write writes p, with control characters escaped as in JSON and Go's strings.
func (t *Terminal) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out bytes.Buffer
	in := append(t.rest, p...)
	for len(in) > 0 && utf8.FullRune(in) {
		r, size := utf8.DecodeRune(in)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&out, `\x%02x`, in[0])
		case r != '\n' && r != '\t' && unicode.IsControl(r), unicode.Is(unicode.Bidi_Control, r):
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			out.Write(in[:size])
		}
		in = in[size:]
	}
	t.rest = bytes.Clone(in)
	if _, err := t.File.Write(out.Bytes()); err != nil {
		return 0, err
	}
	return len(p), nil
}
