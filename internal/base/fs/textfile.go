package fs

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"unicode"
	"unicode/utf16"
)

// maxTextBytes limits the size of a text file.
const maxTextBytes = 16 << 20

// ReadText returns the normalized text of a file of at most 16 MiB, such as a key, a certificate or
// a token. Its errors never quote the content, which may be secret.
func ReadText(name string) ([]byte, error) {
	f, err := OpenFile(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxTextBytes+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxTextBytes {
		return nil, fmt.Errorf("%s: expected a text file of at most %d MiB", name, maxTextBytes>>20)
	}
	return NormalizeText(data), nil
}

// NormalizeText converts UTF-16 to UTF-8 and line endings to LF. It removes blanks and byte-order marks
// from both ends of every line, because files are indented and concatenated. It does not modify data.
func NormalizeText(data []byte) []byte {
	data = bytes.ReplaceAll(toUTF8(data), []byte("\r\n"), []byte("\n"))
	data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	text := make([]byte, 0, len(data)+1)
	for line := range bytes.Lines(data) {
		text = append(text, bytes.TrimFunc(line, isBlank)...)
		text = append(text, '\n')
	}
	return text
}

// isBlank includes the byte-order mark, the zero-width space, and the Ctrl-Z that Windows' copy appends.
func isBlank(c rune) bool { return unicode.IsSpace(c) || c == '\ufeff' || c == '\u200b' || c == 0x1a }

// toUTF8 recognizes UTF-16 by its byte-order mark, or by the zero byte of a first character in ASCII.
func toUTF8(data []byte) []byte {
	if len(data) < 2 {
		return data
	}
	var order binary.ByteOrder
	switch first := [2]byte(data); {
	case first == [2]byte{0xff, 0xfe}, first[0] != 0 && first[1] == 0:
		order = binary.LittleEndian
	case first == [2]byte{0xfe, 0xff}, first[0] == 0 && first[1] != 0:
		order = binary.BigEndian
	default:
		return data
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}
