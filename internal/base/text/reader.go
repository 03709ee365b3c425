package text

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
)

const byteOrderMark = '\ufeff'

// Place is a character's position in a file. All fields count from 1, and Column counts
// characters. Byte counts in UTF-8, after a byte-order mark. A line ends with LF, CR LF or CR.
type Place struct {
	Line, Column int
	Byte         int64
}

// Error describes what is wrong with a text, and where.
type Error struct {
	Place
	Err error
}

// Error returns the position, followed by the reason.
func (e *Error) Error() string {
	return fmt.Sprintf("line %d: %v (column %d, byte %d)", e.Line, e.Err, e.Column, e.Byte)
}

// Unwrap returns the reason.
func (e *Error) Unwrap() error { return e.Err }

// ErrEnd means that the input ended unexpectedly.
var ErrEnd = errors.New("found an unexpected end of input")

// Reader reads the characters of a text file. It is not safe for concurrent use.
type Reader struct {
	in *bufio.Reader
	// place is where the next character is.
	place Place
	// next is that character if peeked, of size bytes.
	next   rune
	size   int
	peeked bool
	// wasCR is true after a carriage return, so that a following line feed does not start another line.
	wasCR bool
	err   error
	// copyTo receives the consumed characters. pending buffers those not yet written to it.
	copyTo  io.Writer
	pending []byte
}

// NewReader returns a Reader for the text of in. It skips a byte-order mark.
func NewReader(in io.Reader) *Reader {
	r := &Reader{in: bufio.NewReaderSize(textfile.Decode(in), 64<<10), place: Place{Line: 1, Column: 1, Byte: 1}}
	r.err = r.refuseOtherFiles()
	for r.err == nil {
		if c, err := r.Peek(); err != nil || c != byteOrderMark {
			break
		}
		_, _ = r.Rune()
		r.place.Column = 1
	}
	return r
}

// otherFiles are the magic numbers of non-text files, with advice for each.
var otherFiles = []struct{ magic, what string }{
	{"\x1f\x8b", "this is not UTF-8, but a file compressed with gzip: unpack it with gunzip first"},
	{"\x28\xb5\x2f\xfd", "this is not UTF-8, but a file compressed with zstd: unpack it first"},
	{"\xfd7zXZ\x00", "this is not UTF-8, but a file compressed with xz: unpack it first"},
	{"PK\x03\x04", "this is not UTF-8, but a zip archive, or a document of an office program: " +
		"unpack it, or save it as plain text"},
	{"\xd0\xcf\x11\xe0", "this is not UTF-8, but a document of an office program: save it as plain text"},
	{`{\rtf1`, "this is a document in rich text, as TextEdit saves it: save it as plain text"},
	{"<html", "this is a web page"}, {"<!DOCT", "this is a web page"}, {"<!doct", "this is a web page"},
}

func (r *Reader) refuseOtherFiles() error {
	head, err := r.in.Peek(6)
	if err != nil && err != io.EOF {
		return err
	}
	for _, f := range otherFiles {
		if bytes.HasPrefix(head, []byte(f.magic)) {
			return &Error{r.place, errors.New(f.what)}
		}
	}
	return nil
}

// Tee makes the reader write the characters that are consumed from now on to w, in UTF-8. They are
// buffered until FlushTee. w must not fail.
func (r *Reader) Tee(w io.Writer) { r.copyTo = w }

// FlushTee writes the buffered characters to the writer of Tee.
func (r *Reader) FlushTee() {
	_, _ = r.copyTo.Write(r.pending)
	r.pending = r.pending[:0]
}

// tee buffers characters for the writer of Tee, if there is one.
func (r *Reader) tee(b []byte) {
	if r.copyTo == nil {
		return
	}
	if r.pending = append(r.pending, b...); len(r.pending) >= 32<<10 {
		r.FlushTee()
	}
}

// Place returns the position of the next character.
func (r *Reader) Place() Place { return r.place }

// Peek returns the next character without consuming it. It fails with io.EOF at the end, with an
// *Error, or with the underlying reader's error.
func (r *Reader) Peek() (rune, error) {
	if r.err == nil && !r.peeked {
		r.next, r.size, r.err = r.decode()
		r.peeked = r.err == nil
	}
	return r.next, r.err
}

// Rune consumes and returns the next character. It fails as Peek does.
func (r *Reader) Rune() (rune, error) {
	c, err := r.Peek()
	if err != nil {
		return 0, err
	}
	r.peeked = false
	var encoded [utf8.UTFMax]byte
	r.tee(utf8.AppendRune(encoded[:0], c))
	r.place.Byte += int64(r.size)
	switch {
	case c == '\n' && r.wasCR:
	case c == '\n', c == '\r':
		r.place.Line, r.place.Column = r.place.Line+1, 1
	default:
		r.place.Column++
	}
	r.wasCR = c == '\r'
	return c, nil
}

// AppendPlain is the fast path for long strings. It appends the buffered ASCII characters, up to a
// control character or one of stops. If there are none, continue with Rune.
func (r *Reader) AppendPlain(to []byte, stops string) []byte {
	if r.peeked || r.err != nil {
		return to
	}
	b, _ := r.in.Peek(r.in.Buffered())
	n := 0
	for n < len(b) && b[n] >= ' ' && b[n] < utf8.RuneSelf && strings.IndexByte(stops, b[n]) < 0 {
		n++
	}
	if n > 0 {
		to = append(to, b[:n]...)
		r.tee(b[:n])
		_, _ = r.in.Discard(n)
		r.place.Column, r.place.Byte, r.wasCR = r.place.Column+n, r.place.Byte+int64(n), false
	}
	return to
}

func (r *Reader) decode() (rune, int, error) {
	c, size, err := r.in.ReadRune()
	switch {
	case err != nil:
		return 0, 0, err
	case c == 0: // ASCII in UTF-16 or UTF-32 would pass for UTF-8 otherwise.
		return 0, 0, &Error{r.place, fmt.Errorf("found %s: the text is not UTF-8, but perhaps UTF-32, or UTF-16 without "+
			"a byte-order mark; save it as UTF-8. Or it is a file that was cut off by a crash or a full disk", Named(c))}
	case c != utf8.RuneError || size != 1:
		return c, size, nil
	}
	if err := r.in.UnreadRune(); err != nil {
		return 0, 0, err
	}
	b, _ := r.in.Peek(utf8.UTFMax)
	if !utf8.FullRune(b) {
		return 0, 0, &Error{r.place, fmt.Errorf("%w, within a character: the text is cut off, or is not UTF-8", ErrEnd)}
	}
	return 0, 0, &Error{r.place, fmt.Errorf("the byte %#02x is not valid UTF-8: the file is not UTF-8, but perhaps "+
		"Windows-1252 (\"ANSI\"), or it is damaged; save it as UTF-8", b[0])}
}
