package text

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// Kind is the type of a JSON value. Its value is the name that messages use.
type Kind string

// The kinds of JSON values.
const (
	Object Kind = "an object"
	List   Kind = "a list"
	String Kind = "text"
	Number Kind = "a number"
	Bool   Kind = "true or false"
	Null   Kind = "null"
)

// maxDepth bounds the nesting of values, and maxWord the length of a literal or a number.
const (
	maxDepth = 100
	maxWord  = 100
)

// JSON reads a sequence of JSON values, strictly according to RFC 8259. It rejects duplicate names
// in an object and unpaired surrogates. It returns numbers as they are written, so the caller
// checks their range. After an error it is unusable. It is not safe for concurrent use.
type JSON struct {
	r *Reader
	// most bounds a string, in bytes.
	most  int
	depth int
	// start is the position of the most recent value or name.
	start Place
	text  []byte
}

// NewJSON reads JSON from r. Strings may have at most maxText bytes.
func NewJSON(r *Reader, maxText int) *JSON { return &JSON{r: r, most: maxText} }

// Fault returns an error about the most recent value or name.
func (j *JSON) Fault(format string, args ...any) error {
	return &Error{j.start, fmt.Errorf(format, args...)}
}

// Kind returns the type of the next value, without consuming it.
func (j *JSON) Kind() (Kind, error) {
	c, err := j.peekToken()
	if err != nil {
		return "", err
	}
	switch {
	case c == '{':
		return Object, nil
	case c == '[':
		return List, nil
	case c == '"':
		return String, nil
	case c == 't' || c == 'f':
		return Bool, nil
	case c == 'n':
		return Null, nil
	case c == '-' || (c >= '0' && c <= '9'):
		return Number, nil
	case letterOrDigit(c), c == '+', c == '.':
		_, err = j.Word() // Word reports what is wrong with it
		return "", err
	}
	return "", j.unexpected(c, "a value")
}

// peekToken skips white space and returns the next character.
func (j *JSON) peekToken() (rune, error) {
	for {
		c, err := j.r.Peek()
		j.start = j.r.Place()
		if err == io.EOF && j.start.Line == 1 && j.start.Column == 1 {
			err = j.Fault("%w: the file is empty", ErrEnd)
		} else if err == io.EOF {
			err = j.Fault("%w", ErrEnd)
		}
		if err != nil || (c != ' ' && c != '\t' && c != '\n' && c != '\r') {
			return c, err
		}
		if _, err := j.r.Rune(); err != nil {
			return 0, err
		}
	}
}

// unexpected returns the error for an unexpected character, worded for the file's author.
func (j *JSON) unexpected(c rune, expected string) error {
	switch {
	case c == '/' || c == '#':
		return j.Fault("expected JSON: found %c: JSON has no comments; remove it", c)
	case c == '\'':
		return j.Fault(`expected JSON: found ': strings and names need double quotes`)
	case invisible(c) || isQuote(c) || (IsDash(c) && expected == "a value"):
		return j.Fault("expected JSON: found %s: %s", shown(c), remedy(c))
	}
	return j.Fault("expected JSON: found %s, expected %s", shown(c), expected)
}

// Members consumes an object. It calls member for each name, and member must consume the value.
func (j *JSON) Members(member func(name string) error) error {
	seen := map[string]Place{}
	return j.elements('{', '}', func() error {
		c, err := j.peekToken()
		if err == nil && c != '"' {
			err = j.unexpected(c, "a name in double quotes")
		}
		if err != nil {
			return err
		}
		text, err := j.Text()
		if err != nil {
			return err
		}
		name, at := string(text), j.start
		if first, twice := seen[name]; twice {
			return j.Fault("the key %q occurs twice, first in line %d", name, first.Line)
		}
		seen[name] = at
		c, err = j.peekToken()
		if err == nil && c != ':' {
			err = j.unexpected(c, "a colon after the name")
		}
		if err != nil {
			return err
		}
		_, _ = j.r.Rune()
		j.start = at
		return member(name)
	})
}

// Elements consumes an array. It calls element for each value, and element must consume it.
func (j *JSON) Elements(element func() error) error { return j.elements('[', ']', element) }

func (j *JSON) elements(open, closing rune, element func() error) error {
	c, err := j.peekToken()
	if err == nil && c != open {
		err = j.unexpected(c, string(open))
	}
	if j.depth++; err == nil && j.depth > maxDepth {
		err = j.Fault("values are nested more than %d deep", maxDepth)
	}
	if err != nil {
		return err
	}
	_, _ = j.r.Rune()
	for first := true; ; first = false {
		if c, err = j.peekToken(); err != nil {
			return err
		}
		if c == closing {
			break
		}
		if !first {
			if c != ',' {
				return j.unexpected(c, "a comma or "+string(closing))
			}
			_, _ = j.r.Rune()
			if c, err = j.peekToken(); err != nil {
				return err
			}
			if c == closing {
				return j.Fault("expected JSON: found %c after a comma: remove the comma", c)
			}
		}
		if err := element(); err != nil {
			return err
		}
	}
	j.depth--
	_, err = j.r.Rune()
	return err
}

// numbers matches a JSON number.
var numbers = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// Word consumes a number, true, false or null, and returns it as written.
func (j *JSON) Word() (string, error) {
	if _, err := j.peekToken(); err != nil {
		return "", err
	}
	var word strings.Builder
	ended := false
	for word.Len() < maxWord {
		c, err := j.r.Peek()
		ended = err == io.EOF
		if ended || (err == nil && !strings.ContainsRune("+-.", c) && !letterOrDigit(c)) {
			break
		}
		if err != nil {
			return "", err
		}
		_, _ = j.r.Rune()
		word.WriteRune(c)
	}
	s := word.String()
	switch {
	case s == "true", s == "false", s == "null", numbers.MatchString(s):
		return s, nil
	case ended && (strings.HasPrefix("true", s) || strings.HasPrefix("false", s) || strings.HasPrefix("null", s) ||
		numbers.MatchString(s+"0")):
		return "", j.Fault("%w", ErrEnd)
	}
	return "", j.Fault("expected JSON: found %s, expected text in double quotes, a number, true, false or null", s)
}

func letterOrDigit(c rune) bool {
	return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_'
}

// Skip consumes the next value, whatever its type.
func (j *JSON) Skip() error {
	kind, err := j.Kind()
	if err != nil {
		return err
	}
	switch kind {
	case Object:
		return j.Members(func(string) error { return j.Skip() })
	case List:
		return j.Elements(j.Skip)
	case String:
		_, err = j.Text()
	default:
		_, err = j.Word()
	}
	return err
}

// End checks that only white space remains.
func (j *JSON) End() error {
	c, err := j.peekToken()
	switch {
	case errors.Is(err, ErrEnd) && j.r.err == io.EOF:
		return nil
	case err != nil:
		return err
	}
	return j.Fault("expected nothing after the closing brace, found %s", shown(c))
}
