package script

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// maxWords is far more than any valid line has, so that shorter lines get an error about their operation.
const maxWords = 1024

// word is a word of a line.
type word struct {
	text   string
	quoted bool
}

func (w word) isOption(option string) bool { return !w.quoted && w.text == option }

// lines reads a script line by line.
type lines struct {
	in *text.Reader
	// number is the number of the line that was read last.
	number int
}

// next splits the next line at spaces and tabs, outside of quotes, up to a comment. A "#" begins a
// comment where a word would begin. After the last line it returns io.EOF.
func (l *lines) next() ([]word, error) {
	var out []word
	size := 0
	l.number = l.in.Place().Line
	if _, err := l.in.Peek(); err != nil {
		return nil, err
	}
	for {
		c, err := l.in.Peek()
		switch {
		case err == io.EOF:
			return out, nil
		case err != nil:
			return nil, err
		case c == '\n' || c == '\r':
			return out, l.endLine()
		case c == '#':
			return out, l.comment()
		case c == ' ' || c == '\t':
			_, _ = l.in.Rune()
			continue
		}
		w, err := l.word(c == '"')
		if errors.Is(err, errLong) {
			err = tooLong(out)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, w)
		size += len(w.text)
		switch {
		case size > MaxBytes: // Parse refuses the line, whatever follows.
			return out, nil
		case len(out) > maxWords:
			return nil, fmt.Errorf("found more than %d words: put a word that contains spaces in double quotes", maxWords)
		}
	}
}

// endLine consumes a line ending: LF, CR LF or CR.
func (l *lines) endLine() error {
	c, err := l.in.Rune()
	if err != nil || c != '\r' {
		return err
	}
	if c, err := l.in.Peek(); err == nil && c == '\n' {
		_, _ = l.in.Rune()
	}
	return nil
}

// comment skips a comment.
func (l *lines) comment() error {
	for {
		switch c, err := l.in.Peek(); {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case c == '\n' || c == '\r':
			return l.endLine()
		}
		_, _ = l.in.Rune()
	}
}

// word reads a word and decodes it.
func (l *lines) word(quoted bool) (word, error) {
	var written []byte
	escaped, closed := false, false
	for {
		if !escaped && !closed && len(written) > 0 {
			written = l.in.AppendPlain(written, " \"\\")
		}
		if len(written) > MaxLineBytes {
			if err := text.Hidden(short(string(written))); err != nil { // the input is not text
				return word{}, err
			}
			return word{}, errLong
		}
		c, err := l.in.Peek()
		if err == io.EOF ||
			(err == nil && (c == '\n' || c == '\r' || ((!quoted || closed) && (c == ' ' || c == '\t')))) {
			break
		}
		if err != nil {
			return word{}, err
		}
		if closed {
			return word{}, fmt.Errorf("expected a space after %s, found %q", short(string(written)), string(c))
		}
		_, _ = l.in.Rune()
		closed = quoted && !escaped && c == '"' && len(written) > 0
		escaped = quoted && !escaped && c == '\\'
		written = utf8.AppendRune(written, c)
	}
	s := string(written)
	if quoted {
		meant, err := strconv.Unquote(s)
		if err != nil {
			return word{}, fmt.Errorf("expected a closing quote, or a valid Go escape sequence "+
				"(\\\\ is a backslash, \\n a newline), in %s", short(s))
		}
		return word{meant, true}, nil
	}
	if err := text.Hidden(s); err != nil {
		return word{}, fmt.Errorf("%w; if it is meant, put the whole word in double quotes", err)
	}
	if strings.Contains(s, `"`) {
		return word{}, fmt.Errorf("a quote within the word %s: quote the whole word, and write \\\" for a quote in it",
			short(s))
	}
	return word{s, false}, nil
}

// errLong means that a word is longer than MaxLineBytes.
var errLong = errors.New("the word is too long")

// tooLong returns the error for an overlong word. It infers the word's role from the words before it.
func tooLong(before []word) error {
	if n := len(before); (n == 3 && before[1].text == "put") || (n == 4 && before[0].text == "if") {
		return fmt.Errorf("the value is too long: expected at most %d bytes, "+
			"unless the group's segments are larger than usual, found more than %d",
			kvlimit.MaxValueBytes, MaxLineBytes)
	} else if n == 2 {
		return fmt.Errorf("the key is too long: expected at most %d bytes, found more than %d",
			kvlimit.MaxKeyBytes, MaxLineBytes)
	}
	return errLong
}

// short truncates s for use in a message.
func short(s string) string {
	const most = 60
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "..."
}
