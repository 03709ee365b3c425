package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/textfile"
)

// property is a line of a file.
type property struct {
	key, value string
	line       int
}

var comment = regexp.MustCompile(`^\s*[#!]`)

// parse reads Java's properties format: "key = value" or "key: value", comments after # or !, and a
// trailing backslash to continue a line. It ignores a byte-order mark, Windows line endings, and
// spaces around keys and values.
func parse(file string) ([]property, error) {
	text, err := textfile.Decode(file, comment)
	if err != nil {
		return nil, err
	}
	var all []property
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		first, line := i+1, strings.TrimSpace(lines[i])
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		for endsWithEscape(line) && i+1 < len(lines) {
			i++
			line = line[:len(line)-1] + strings.TrimSpace(lines[i])
		}
		if strings.ContainsRune(line, utf8.RuneError) {
			return nil, fmt.Errorf("line %d: %w", first, textfile.ErrNotUTF8)
		}
		key, value := line, ""
		if at := strings.IndexAny(line, "=: \t"); at >= 0 {
			key, value = line[:at], strings.TrimSpace(line[at:])
			if value != "" && (value[0] == '=' || value[0] == ':') {
				value = strings.TrimSpace(value[1:])
			}
		}
		all = append(all, property{key, unescape(value), first})
	}
	return all, nil
}

// endsWithEscape reports whether a line ends with a backslash that is not itself escaped.
func endsWithEscape(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// unescape resolves \t, \n, \r, \f, \uXXXX; a backslash before anything else is dropped, as Java
// does.
func unescape(s string) string {
	var out strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			out.WriteByte(s[i])
			continue
		}
		i++
		switch s[i] {
		case 't':
			out.WriteByte('\t')
		case 'n':
			out.WriteByte('\n')
		case 'r':
			out.WriteByte('\r')
		case 'f':
			out.WriteByte('\f')
		case 'u':
			code, err := strconv.ParseUint(s[i+1:min(i+5, len(s))], 16, 32)
			if err == nil {
				out.WriteRune(rune(code))
				i += 4
			}
		default:
			out.WriteByte(s[i])
		}
	}
	return out.String()
}
