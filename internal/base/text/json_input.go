package text

import (
	"bytes"
	"fmt"
	"io"
	"unicode/utf8"
)

const (
	whiteSpace = " \t\r\n"
	// inputBytes is how much text a jsonInput reads ahead at least.
	inputBytes = 4 << 10
	// maxSpace is the white space that may precede a string of the greatest length.
	maxSpace = 1 << 20
	// maxEscape is how many bytes one byte of a string can take, as in \u0000.
	maxEscape = 6
)

// jsonInput gives the characters of a Reader to a jsontext.Decoder. The decoder reads ahead and knows only
// offsets, so jsonInput keeps the text until it is consumed, and turns offsets into positions.
type jsonInput struct {
	r       *Reader
	maxText int
	// ahead is the text that is not consumed yet. The decoder has read its first given bytes.
	ahead []byte
	given int
	// at is the position of ahead, and offset is its offset in the decoder's input.
	at     cursor
	offset int64
	// tee receives the consumed text.
	tee io.Writer
	// err is why Read has failed, unless that is the end of the input.
	err error
}

// Read implements io.Reader.
func (in *jsonInput) Read(p []byte) (int, error) {
	if in.given == len(in.ahead) {
		if err := in.fill(); err != nil {
			if err != io.EOF {
				in.err = err
			}
			return 0, err
		}
	}
	n := copy(p, in.ahead[in.given:])
	in.given += n
	return n, nil
}

// fill adds at least one character to ahead.
func (in *jsonInput) fill() error {
	// The decoder asks for more only if it has no whole token. It buffers a token of any size, so the bound is here.
	if len(in.ahead) > maxSpace+maxEscape*in.maxText {
		start := in.tokenStart()
		if bytes.HasPrefix(in.ahead[start:], []byte(`"`)) {
			return &Error{in.placeOf(start), in.textTooLong()}
		}
		return &Error{in.at.Place, fmt.Errorf("found more than %d bytes of white space or digits", maxSpace)}
	}
	for len(in.ahead)-in.given < inputBytes {
		in.ahead = in.r.AppendPlain(in.ahead, "")
		c, err := in.r.Rune()
		if err != nil && in.given < len(in.ahead) {
			return nil // The text before the error may have an earlier one. The Reader repeats its error.
		}
		if err != nil {
			return err
		}
		in.ahead = utf8.AppendRune(in.ahead, c)
	}
	return nil
}

func (in *jsonInput) textTooLong() error {
	return fmt.Errorf("expected text of at most %d bytes, found more", in.maxText)
}

// tokenStart returns the index in ahead after the white space and the separator.
func (in *jsonInput) tokenStart() int {
	return len(in.ahead) - len(bytes.TrimLeft(in.ahead, whiteSpace+",:"))
}

// placeOf returns the position of ahead[i].
func (in *jsonInput) placeOf(i int) Place {
	at := in.at
	at.pass(in.ahead[:i])
	return at.Place
}

// consume drops the first n bytes of ahead. REQUIRES: the decoder has read them.
func (in *jsonInput) consume(n int) {
	_, _ = in.tee.Write(in.ahead[:n])
	in.at.pass(in.ahead[:n])
	in.ahead = in.ahead[n:]
	in.given -= n
	in.offset += int64(n)
}

// consumeTo consumes the text before an offset of the decoder.
func (in *jsonInput) consumeTo(offset int64) { in.consume(int(offset - in.offset)) }
