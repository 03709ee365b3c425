package text

import (
	"fmt"
	"io"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// Text consumes a string. The result is valid until the next call.
func (j *JSON) Text() ([]byte, error) {
	c, err := j.peekToken()
	if err == nil && c != '"' {
		err = j.unexpected(c, "text in double quotes")
	}
	if err != nil {
		return nil, err
	}
	_, _ = j.r.Rune()
	j.text = j.text[:0]
	for {
		j.text = j.r.AppendPlain(j.text, `"\\`)
		if len(j.text) > j.most {
			return nil, j.Fault("expected text of at most %d bytes, found more", j.most)
		}
		at := j.r.Place()
		c, err := j.r.Rune()
		switch {
		case err == io.EOF:
			return nil, &Error{at, fmt.Errorf("%w, within the text that begins in line %d", ErrEnd, j.start.Line)}
		case err != nil:
			return nil, err
		case c == '"':
			return j.text, nil
		case c == '\\':
			c, err = j.escape(at)
		case c < ' ':
			err = &Error{at, fmt.Errorf("expected JSON: found %s within the text that begins in line %d: "+
				"write %s, or end the text with \"", Named(c), j.start.Line, escaped(c))}
		}
		if err != nil {
			return nil, err
		}
		j.text = utf8.AppendRune(j.text, c)
	}
}

// escaped returns the JSON escape for a control character.
func escaped(c rune) string {
	for short, long := range shortEscapes {
		if c == long {
			return `\` + string(short)
		}
	}
	return fmt.Sprintf(`\u%04x`, c)
}

var shortEscapes = map[rune]rune{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// escape consumes the rest of an escape, after the backslash.
func (j *JSON) escape(at Place) (rune, error) {
	c, err := j.r.Rune()
	if err == io.EOF {
		err = &Error{at, ErrEnd}
	}
	if err != nil {
		return 0, err
	}
	if c != 'u' {
		plain, ok := shortEscapes[c]
		if !ok {
			return 0, &Error{at, fmt.Errorf(
				`expected JSON: found \%s, which is not a valid escape: a backslash itself is written \\, as in "C:\\data"`,
				shown(c))}
		}
		return plain, nil
	}
	first, err := j.unit(at)
	if err != nil || !utf16.IsSurrogate(first) {
		return first, err
	}
	half := &Error{at, fmt.Errorf(
		`\u%04x is half a character, and the other half is missing: write binary data in base64`, first)}
	for _, want := range `\u` {
		c, err := j.r.Rune()
		if err == io.EOF {
			err = &Error{at, ErrEnd}
		}
		if err == nil && c != want {
			err = half
		}
		if err != nil {
			return 0, err
		}
	}
	second, err := j.unit(at)
	if err != nil {
		return 0, err
	}
	if c = utf16.DecodeRune(first, second); c == utf8.RuneError {
		return 0, half
	}
	return c, nil
}

// unit consumes the four digits of a \u escape.
func (j *JSON) unit(at Place) (rune, error) {
	var digits []byte
	for range 4 {
		c, err := j.r.Rune()
		if err == io.EOF {
			err = &Error{at, ErrEnd}
		}
		if err != nil {
			return 0, err
		}
		digits = utf8.AppendRune(digits, c)
	}
	n, err := strconv.ParseUint(string(digits), 16, 16)
	if err != nil {
		return 0, &Error{at, fmt.Errorf(
			`expected JSON: found \u%s, expected four hexadecimal digits after \u`, digits)}
	}
	return rune(n), nil
}
