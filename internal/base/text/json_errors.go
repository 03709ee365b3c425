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

var (
	// surrogate matches the escape of half a character.
	surrogate = regexp.MustCompile(`^\\u[dD][89a-fA-F][[:xdigit:]]{2}`)
	// lastComma matches a comma before a closing bracket.
	lastComma = regexp.MustCompile(`^,\s*[\]}]`)
	// bareWord matches the start of a word without quotes.
	bareWord = regexp.MustCompile(`^[A-Za-z_]`)
)

// explain turns an error of the decoder into an *Error, or into the error of the underlying reader.
func (j *JSON) explain(err error) error {
	in := j.in
	syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case !isSyntax && in.err != nil:
		return in.err
	case !isSyntax || errors.Is(err, io.ErrUnexpectedEOF):
		end := in.placeOf(len(in.ahead))
		if end.Line == 1 && end.Column == 1 {
			return &Error{end, fmt.Errorf("%w: the file is empty", ErrEnd)}
		}
		return &Error{end, ErrEnd}
	case errors.Is(err, jsontext.ErrDuplicateName):
		return j.Fault("the key %q occurs twice", syntax.JSONPointer.LastToken())
	}
	i := max(0, int(syntax.ByteOffset-in.offset))
	if m := lastComma.Find(in.ahead[i:]); m != nil {
		last := len(m) - 1
		return &Error{in.placeOf(i + last), fmt.Errorf("expected JSON: found %c after a comma: remove the comma", m[last])}
	}
	return &Error{in.placeOf(i), advice(syntax.Err, in.ahead[in.tokenStart():], in.ahead[i:])}
}

// advice words a syntax error for the file's author, if it is a common mistake. The error is at the start of rest,
// within the text that begins with token.
func advice(cause error, token, rest []byte) error {
	c, _ := utf8.DecodeRune(rest)
	inString := bytes.HasPrefix(token, []byte(`"`)) && len(rest) < len(token)
	switch {
	case inString && surrogate.Match(rest):
		return fmt.Errorf("%s is half a character, and the other half is missing: write binary data in base64",
			surrogate.Find(rest))
	case inString && c == '\\':
		return fmt.Errorf(`expected JSON: %w: a backslash itself is written \\, as in "C:\\data"`, cause)
	case inString:
		escaped, _ := jsontext.AppendQuote(nil, string(c))
		return fmt.Errorf(`expected JSON: found %s within text: write %s, or end the text with "`,
			Named(c), bytes.Trim(escaped, `"`))
	case c == '/' || c == '#':
		return fmt.Errorf("expected JSON: found %c: JSON has no comments; remove it", c)
	case c == '\'':
		return errors.New(`expected JSON: found ': strings and names need double quotes`)
	case bareWord.Match(token):
		return fmt.Errorf("expected JSON: %w: strings and names need double quotes", cause)
	case (c >= utf8.RuneSelf && invisible(c)) || isQuote(c) || IsDash(c):
		return fmt.Errorf("expected JSON: found %s: %s", shown(c), remedy(c))
	}
	return fmt.Errorf("expected JSON: %w", cause)
}
