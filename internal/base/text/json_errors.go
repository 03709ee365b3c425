package text

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"unicode/utf8"
)

// explain turns an error of the decoder into an *Error, or into the error of the underlying reader.
func (j *JSON) explain(err error) error {
	in := j.in
	if in.err == io.EOF {
		end := in.r.Place()
		if end.Line == 1 && end.Column == 1 {
			return &Error{end, fmt.Errorf("%w: the file is empty", ErrEnd)}
		}
		return &Error{end, ErrEnd}
	}
	if in.err != nil {
		return in.err
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		err = syntax.Err // Its offset and its path are those of the shortened text.
	}
	return &Error{in.start, advice(err, in.previous, in.first)}
}

// advice words a syntax error for the file's author, if it is a common mistake. The error is in the token that
// begins with c, after the one that begins with previous.
func advice(cause error, previous, c rune) error {
	switch {
	case previous == ',' && (c == ']' || c == '}'):
		return fmt.Errorf("expected JSON: found %c after a comma: remove the comma", c)
	case c == '/' || c == '#':
		return fmt.Errorf("expected JSON: found %c: JSON has no comments; remove it", c)
	case c == '\'':
		return errors.New(`expected JSON: found ': strings and names need double quotes`)
	case isLetter(c):
		return fmt.Errorf("expected JSON: %w: strings and names need double quotes", cause)
	case c >= utf8.RuneSelf && (invisible(c) || isQuote(c) || IsDash(c)):
		return fmt.Errorf("expected JSON: found %s: %s", shown(c), remedy(c))
	}
	return fmt.Errorf("expected JSON: %w", cause)
}

// controlError is the error for a control character in a string that begins in the given line.
func controlError(c rune, line int) error {
	escaped, _ := jsontext.AppendQuote(nil, string(c))
	return fmt.Errorf(`expected JSON: found %s within the text that begins in line %d: write %s, or end the text with "`,
		Named(c), line, bytes.Trim(escaped, `"`))
}

// surrogate matches the escape of half a character.
var surrogate = regexp.MustCompile(`^\\u[dD][89a-fA-F][[:xdigit:]]{2}`)

// escapeError is the error for an invalid escape.
func escapeError(escape []byte) error {
	if half := surrogate.Find(escape); half != nil {
		return fmt.Errorf("%s is half a character, and the other half is missing: write binary data in base64", half)
	}
	return fmt.Errorf(`expected JSON: invalid escape sequence %#q in string: `+
		`a backslash itself is written \\, as in "C:\\data"`, escape)
}
