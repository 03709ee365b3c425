package text

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// jsonInput gives the text of a Reader to a jsontext.Decoder, one token at a time, so that the Reader is never
// ahead of the decoder's last token.
//
// The decoder would buffer a token or white space of any length. So it gets one space for any white space, ""
// for any string, and no word that is longer than maxWord.
type jsonInput struct {
	r       *Reader
	maxText int
	// pending is what the decoder has not read yet.
	pending bytes.Buffer
	// start is the position of the last token, and first is its first character. previous is that of the one before.
	start           Place
	first, previous rune
	// text is the value of the last string.
	text []byte
	// scratch holds a word or an escape.
	scratch []byte
	// err is why the last token could not be read. It is io.EOF at the end of the input.
	err error
}

// Read implements io.Reader.
func (in *jsonInput) Read(p []byte) (int, error) {
	if in.pending.Len() == 0 && in.err == nil {
		in.err = in.readToken()
	}
	if in.err != nil {
		return 0, in.err
	}
	return in.pending.Read(p)
}

// skipSpace consumes white space, and returns the next character. It fails as Reader.Peek does.
func (in *jsonInput) skipSpace() (rune, error) {
	for {
		c, err := in.r.Peek()
		if err != nil || (c != ' ' && c != '\t' && c != '\n' && c != '\r') {
			return c, err
		}
		_, _ = in.r.Rune()
	}
}

// readToken adds a string, a word or any other single character to pending. Of a string it consumes only the opening
// quote, so that an error in the rest goes to the caller who reads the text, and who can name its field.
func (in *jsonInput) readToken() error {
	before := in.r.Place()
	c, err := in.skipSpace()
	if err != nil {
		return err
	}
	in.start = in.r.Place()
	in.previous, in.first = in.first, c
	if in.start != before {
		in.pending.WriteByte(' ')
	}
	if inWord(c) {
		return in.readWord()
	}
	_, _ = in.r.Rune()
	if c == '"' {
		in.pending.WriteString(`""`)
		return nil
	}
	in.pending.WriteRune(c)
	return nil
}

func isLetter(c rune) bool { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' }

func inWord(c rune) bool { return isLetter(c) || strings.ContainsRune("0123456789+-.", c) }

// readWord adds a number or a literal to pending, or what is written in place of one.
func (in *jsonInput) readWord() error {
	in.scratch = in.scratch[:0]
	for c, err := in.r.Peek(); err == nil && inWord(c); c, err = in.r.Peek() { // The Reader repeats its error.
		if len(in.scratch) == maxWord {
			return &Error{in.start, fmt.Errorf("expected a number of at most %d characters, found more", maxWord)}
		}
		_, _ = in.r.Rune()
		in.scratch = append(in.scratch, byte(c))
	}
	in.pending.Write(in.scratch)
	if jsontext.Value(in.scratch).IsValid() {
		in.pending.WriteByte(' ') // Otherwise the decoder would read the next token to find the end of a number.
	}
	return nil
}

// readString decodes a string into text, after its opening quote.
func (in *jsonInput) readString() error {
	in.text = in.text[:0]
	for {
		in.text = in.r.AppendPlain(in.text, `"\`)
		if len(in.text) > in.maxText {
			return &Error{in.start, fmt.Errorf("expected text of at most %d bytes, found more", in.maxText)}
		}
		at := in.r.Place()
		c, err := in.r.Rune()
		switch {
		case err != nil:
		case c == '"':
			return nil
		case c == '\\':
			err = in.readEscape(at)
		case c < ' ':
			err = &Error{at, controlError(c, in.start.Line)}
		default:
			in.text = utf8.AppendRune(in.text, c)
		}
		if err == io.EOF {
			return &Error{at, fmt.Errorf("%w, within the text that begins in line %d", ErrEnd, in.start.Line)}
		}
		if err != nil {
			return err
		}
	}
}

// readEscape adds the character of an escape or of a surrogate pair to text, after the backslash at the given place.
func (in *jsonInput) readEscape(at Place) (err error) {
	quoted := append(in.scratch[:0], `"\`...)
	for want := len(`"\n`); len(quoted) < want; {
		c, err := in.r.Rune()
		if err != nil {
			return err
		}
		quoted = utf8.AppendRune(quoted, c)
		switch {
		case c == '"':
			want = 0
		case string(quoted) == `"\u`:
			want = len(`"\u0000`)
		case len(quoted) == len(`"\ud8`) && (quoted[3] == 'd' || quoted[3] == 'D') && strings.ContainsRune("89abAB", c):
			want = len(`"\ud800\udc00`)
		}
	}
	in.scratch = append(quoted, '"')
	if in.text, err = jsontext.AppendUnquote(in.text, in.scratch); err != nil {
		return &Error{at, escapeError(quoted[1:])}
	}
	return nil
}
