package text

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"io"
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

// JSON reads one JSON value piece by piece, with package jsontext. That rejects duplicate names and
// unpaired surrogates. JSON adds limits, and errors with lines and columns. It returns numbers as they
// are written, so the caller checks their range. After an error it is unusable. It is not safe for
// concurrent use.
type JSON struct {
	in      *jsonInput
	decoder *jsontext.Decoder
	// start is the position of the most recent value or name.
	start Place
	text  []byte
}

// NewJSON reads JSON from r, which it reads ahead. Strings may have at most maxText bytes.
func NewJSON(r *Reader, maxText int) *JSON {
	in := &jsonInput{r: r, at: r.at, maxText: maxText, tee: io.Discard}
	return &JSON{in: in, decoder: jsontext.NewDecoder(in)}
}

// Tee writes the text that is consumed from now on to w, in UTF-8. w must not fail.
func (j *JSON) Tee(w io.Writer) { j.in.tee = w }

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

// peek consumes what precedes the next token, and returns the token's kind.
func (j *JSON) peek() (jsontext.Kind, error) {
	kind := j.decoder.PeekKind()
	if kind == jsontext.KindInvalid {
		_, err := j.decoder.ReadToken()
		return kind, j.explain(err)
	}
	j.in.consume(j.in.tokenStart())
	j.start = j.in.at.Place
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
	c, _ := utf8.DecodeRune(j.in.ahead)
	return j.Fault("expected JSON: found %s, expected %s", shown(c), expected)
}

// bracket consumes the start or the end of an object or an array.
func (j *JSON) bracket() error {
	if _, err := j.decoder.ReadToken(); err != nil {
		return j.explain(err)
	}
	j.in.consumeTo(j.decoder.InputOffset())
	if j.decoder.StackDepth() > maxDepth {
		return j.Fault("values are nested more than %d deep", maxDepth)
	}
	return nil
}

// scalar consumes a string, a number or a literal, and returns it as written.
func (j *JSON) scalar() (jsontext.Value, error) {
	v, err := j.decoder.ReadValue()
	if err != nil {
		return nil, j.explain(err)
	}
	j.in.consumeTo(j.decoder.InputOffset())
	return v, nil
}

// Members consumes an object. It calls member for each name, and member must consume the value. At
// that call, the text is consumed up to and including the colon.
func (j *JSON) Members(member func(name string) error) error {
	return j.elements(jsontext.KindBeginObject, func() error {
		text, err := j.quoted("a name in double quotes")
		if err != nil {
			return err
		}
		if j.decoder.PeekKind() != jsontext.KindInvalid { // Otherwise reading the value reports the error.
			j.in.consume(bytes.IndexByte(j.in.ahead, ':') + 1)
		}
		return member(string(text))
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
	if err := j.bracket(); err != nil {
		return err
	}
	for {
		kind, err := j.peek()
		if err != nil {
			return err
		}
		if kind == jsontext.KindEndObject || kind == jsontext.KindEndArray {
			return j.bracket() // It fails for the wrong one.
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
	v, err := j.scalar()
	if err != nil {
		return nil, err
	}
	j.text, _ = jsontext.AppendUnquote(j.text[:0], v) // The decoder has checked it.
	if len(j.text) > j.in.maxText {
		return nil, j.Fault("%w", j.in.textTooLong())
	}
	return j.text, nil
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
	v, err := j.scalar()
	if len(v) > maxWord {
		return "", j.Fault("expected a number of at most %d characters, found more", maxWord)
	}
	return string(v), err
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
	j.decoder.PeekKind() // It reads up to the first character that is no white space.
	j.in.consume(len(j.in.ahead) - len(bytes.TrimLeft(j.in.ahead, whiteSpace)))
	if len(j.in.ahead) > 0 {
		c, _ := utf8.DecodeRune(j.in.ahead)
		return &Error{j.in.at.Place, fmt.Errorf("expected nothing after the closing brace, found %s", shown(c))}
	}
	return j.in.err
}
