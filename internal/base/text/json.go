package text

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"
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

// maxDepth bounds the nesting of values, and maxWord the length of a number.
const (
	maxDepth = 100
	maxWord  = 100
)

// JSON reads one JSON value piece by piece. Package jsontext checks the grammar and decodes escapes. JSON adds
// limits, and errors with lines and columns. It rejects duplicate names and unpaired surrogates. It returns numbers
// as they are written, so the caller checks their range. After an error it is unusable. It is not safe for
// concurrent use.
type JSON struct {
	in      *jsonInput
	decoder *jsontext.Decoder
	// start is the position of the most recent value or name.
	start Place
}

// NewJSON reads JSON from r. Strings may have at most maxText bytes.
func NewJSON(r *Reader, maxText int) *JSON {
	in := &jsonInput{r: r, maxText: maxText}
	// To the decoder all names are "", so Members looks for duplicates.
	return &JSON{in: in, decoder: jsontext.NewDecoder(in, jsontext.AllowDuplicateNames(true))}
}

// Line returns the line of the most recent value or name.
func (j *JSON) Line() int { return j.start.Line }

// Fault returns an error about the most recent value or name.
func (j *JSON) Fault(format string, args ...any) error {
	return &Error{j.start, fmt.Errorf(format, args...)}
}

// Kind returns the type of the next value, without consuming it.
func (j *JSON) Kind() (Kind, error) {
	kind, err := j.peek()
	if err != nil {
		return "", err
	}
	switch kind {
	case jsontext.KindBeginObject:
		return Object, nil
	case jsontext.KindBeginArray:
		return List, nil
	case jsontext.KindString:
		return String, nil
	case jsontext.KindTrue, jsontext.KindFalse:
		return Bool, nil
	case jsontext.KindNull:
		return Null, nil
	case jsontext.KindNumber:
		return Number, nil
	}
	return "", j.unexpected("a value")
}

// peek returns the kind of the next token.
func (j *JSON) peek() (jsontext.Kind, error) {
	kind := j.decoder.PeekKind()
	if kind == jsontext.KindInvalid {
		_, err := j.decoder.ReadToken()
		return kind, j.explain(err)
	}
	j.start = j.in.start
	return kind, nil
}

// expect fails unless the next token is of the given kind.
func (j *JSON) expect(want jsontext.Kind, described string) error {
	kind, err := j.peek()
	if err == nil && kind != want {
		return j.unexpected(described)
	}
	return err
}

// unexpected returns the error for the token that peek has found.
func (j *JSON) unexpected(expected string) error {
	return j.Fault("expected JSON: found %s, expected %s", shown(j.in.first), expected)
}

// token consumes the next token. It is valid until the next call.
func (j *JSON) token() (jsontext.Token, error) {
	t, err := j.decoder.ReadToken()
	if err != nil {
		return t, j.explain(err)
	}
	if j.decoder.StackDepth() > maxDepth {
		return t, j.Fault("values are nested more than %d deep", maxDepth)
	}
	return t, nil
}

// Members consumes an object. It calls member for each name, and member must consume the value. At
// that call, the Reader has consumed the text up to and including the colon.
func (j *JSON) Members(member func(name string) error) error {
	lines := map[string]int{}
	return j.elements(jsontext.KindBeginObject, func() error {
		text, err := j.quoted("a name in double quotes")
		if err != nil {
			return err
		}
		name := string(text)
		if first, twice := lines[name]; twice {
			return j.Fault("the key %q occurs twice, first in line %d", name, first)
		}
		lines[name] = j.Line()
		if c, _ := j.in.skipSpace(); c == ':' { // Otherwise reading the value reports the error.
			j.in.err = j.in.readToken()
		}
		return member(name)
	})
}

// Elements consumes an array. It calls element for each value, and element must consume it.
func (j *JSON) Elements(element func() error) error {
	return j.elements(jsontext.KindBeginArray, element)
}

func (j *JSON) elements(begin jsontext.Kind, element func() error) error {
	if err := j.expect(begin, begin.String()); err != nil {
		return err
	}
	if _, err := j.token(); err != nil {
		return err
	}
	for {
		kind, err := j.peek()
		if err != nil {
			return err
		}
		if kind == jsontext.KindEndObject || kind == jsontext.KindEndArray {
			_, err := j.token() // It fails for the wrong one.
			return err
		}
		if err := element(); err != nil {
			return err
		}
	}
}

// Text consumes a string. The result is valid until the next call.
func (j *JSON) Text() ([]byte, error) { return j.quoted("text in double quotes") }

func (j *JSON) quoted(described string) ([]byte, error) {
	if err := j.expect(jsontext.KindString, described); err != nil {
		return nil, err
	}
	if err := j.in.readString(); err != nil {
		return nil, err
	}
	_, err := j.token()
	return j.in.text, err
}

// Word consumes a number, true, false or null, and returns it as written.
func (j *JSON) Word() (string, error) {
	kind, err := j.Kind()
	if err != nil {
		return "", err
	}
	if kind != Number && kind != Bool && kind != Null {
		return "", j.unexpected("a number, true, false or null")
	}
	t, err := j.token()
	if err != nil {
		return "", err
	}
	return t.String(), nil
}

// Skip consumes the next value, whatever its type. The limits apply to it too.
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
	c, err := j.in.skipSpace()
	at := j.in.r.Place()
	// The decoder takes the start of a word such as 01 for a value.
	if rest := bytes.TrimSpace(slices.Concat(j.decoder.UnreadBuffer(), j.in.pending.Bytes())); len(rest) > 0 {
		c, _ = utf8.DecodeRune(rest)
		at = j.start
	} else if err == io.EOF {
		return nil
	} else if err != nil {
		return err
	}
	return &Error{at, fmt.Errorf("expected nothing after the closing brace, found %s", shown(c))}
}
