package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// maxFileBytes limits the size of a file for Read.
const maxFileBytes = 16 << 20

// Decode converts what has a byte-order mark to UTF-8. It passes anything else on, for the caller to validate.
func Decode(in io.Reader) io.Reader {
	return transform.NewReader(in, encoding.BOMOverride(transform.Nop))
}

// Read returns the normalized text of a file of at most 16 MiB, such as a key, a certificate or
// a token. Its errors never quote the content, which may be secret.
func Read(name string) ([]byte, error) {
	f, err := fs.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("%s: expected a text file of at most %d MiB", name, maxFileBytes>>20)
	}
	data, err = Normalize(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// Normalize returns the text of a file in UTF-8, with LF as the line ending. It removes blanks and byte-order marks
// from both ends of every line, because files are indented and concatenated. If the text is not UTF-8, the error names
// the line, and quotes nothing.
func Normalize(file []byte) ([]byte, error) {
	data, err := io.ReadAll(Decode(bytes.NewReader(file)))
	if err != nil {
		return nil, err
	}
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	text := make([]byte, 0, len(data)+1)
	number := 0
	for line := range bytes.Lines(data) {
		number++
		// Zeros are a sign of UTF-16 or UTF-32, in which ASCII would pass for UTF-8.
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return nil, fmt.Errorf("line %d: the text is not UTF-8; save the file as UTF-8", number)
		}
		text = append(text, bytes.TrimFunc(line, isBlank)...)
		text = append(text, '\n')
	}
	return text, nil
}

// isBlank includes the byte-order mark, the zero-width space, and the Ctrl-Z that Windows' copy appends.
func isBlank(c rune) bool {
	return unicode.IsSpace(c) || c == '\ufeff' || c == '\u200b' || c == 0x1a
}
