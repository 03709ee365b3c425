package sql92

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The symbols of the tokens that are not keywords or punctuation.
const (
	endToken     = "the end"
	nameToken    = "a property"
	literalToken = "a literal"
)

// token is a word, a literal or punctuation.
type token struct {
	// symbol is a keyword in upper case, punctuation, or one of the constants above.
	symbol string
	// at is the byte offset of source in the expression.
	at     int
	source string
	value  value // of a literal
}

func (t token) String() string {
	if t.symbol == endToken {
		return endToken
	}
	return fmt.Sprintf("%.40q", t.source)
}

// scanner splits an expression into tokens. After the first error it yields only endToken, which
// ends every loop of the parser.
type scanner struct {
	input string
	token token
	err   error
}

// fail records an error at a byte offset, unless there is one already.
func (s *scanner) fail(at int, format string, args ...any) {
	if s.err == nil {
		position := utf8.RuneCountInString(s.input[:at]) + 1
		s.err = fmt.Errorf("invalid SQL filter at character %d: %s", position, fmt.Sprintf(format, args...))
	}
	s.token = token{symbol: endToken, at: len(s.input)}
}

// next returns the current token and moves to the following one.
func (s *scanner) next() token {
	current := s.token
	rest := skipSpace(s.input[current.at+len(current.source):])
	at := len(s.input) - len(rest)
	t, problem := scan(rest)
	s.token = t
	s.token.at = at
	if problem != "" {
		s.fail(at, "%s", problem)
	}
	return current
}

// skipSpace removes leading white space and comments. A "--" comment needs the end of its line.
func skipSpace(s string) string {
	for {
		s = strings.TrimLeft(s, " \t\n\r\f")
		end := -1
		if strings.HasPrefix(s, "--") {
			end = strings.IndexAny(s, "\r\n")
		} else if strings.HasPrefix(s, "/*") {
			if _, after, closed := strings.Cut(s[2:], "*/"); closed {
				end = len(s) - len(after)
			}
		}
		if end < 0 {
			return s
		}
		s = s[end:]
	}
}

// scan returns the token at the start of s, or what is wrong there.
func scan(s string) (t token, problem string) {
	switch {
	case s == "":
		return token{symbol: endToken}, ""
	case s[0] == '\'':
		return scanString(s)
	case isDigit(s[0]) || (s[0] == '.' && len(s) > 1 && isDigit(s[1])):
		return scanNumber(s)
	case isLetter(s[0]):
		return scanWord(s), ""
	}
	for _, symbol := range []string{"<>", "<=", ">=", "<", ">", "=", "(", ")", ",", "+", "-"} {
		if strings.HasPrefix(s, symbol) {
			return token{symbol: symbol, source: symbol}, ""
		}
	}
	r, _ := utf8.DecodeRuneInString(s)
	return t, fmt.Sprintf("unexpected character %q", r)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isLetter(c byte) bool {
	return ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || c == '_' || c == '$'
}

func scanWord(s string) token {
	end := 1
	for end < len(s) && (isLetter(s[end]) || isDigit(s[end])) {
		end++
	}
	t := token{symbol: nameToken, source: s[:end]}
	switch word := strings.ToUpper(t.source); word {
	case "TRUE", "FALSE":
		t.symbol, t.value = literalToken, truth(word == "TRUE")
	case "NOT", "AND", "OR", "BETWEEN", "IN", "NULL", "IS", "CONTAINS", "STARTSWITH", "ENDSWITH":
		t.symbol = word
	}
	return t
}

func scanString(s string) (t token, problem string) {
	for i := 1; i < len(s); i++ {
		if strings.HasPrefix(s[i:], "''") {
			i++
		} else if s[i] == '\'' {
			v := value{kind: text, s: strings.ReplaceAll(s[1:i], "''", "'")}
			return token{symbol: literalToken, source: s[:i+1], value: v}, ""
		}
	}
	return t, "the string has no closing quote"
}

func scanNumber(s string) (t token, problem string) {
	afterDigits := func(i int) int {
		for i < len(s) && isDigit(s[i]) {
			i++
		}
		return i
	}
	has := func(i int, chars string) bool { return i < len(s) && strings.IndexByte(chars, s[i]) >= 0 }
	whole := afterDigits(0)
	end := whole
	if has(end, ".") {
		end = afterDigits(end + 1)
	}
	if exponent := end + 1; has(end, "eE") {
		if has(exponent, "+-") {
			exponent++
		}
		if after := afterDigits(exponent); after > exponent {
			end = after
		}
	}
	if end > whole {
		x, err := strconv.ParseFloat(s[:end], 64)
		if err != nil || x == 0 {
			return t, "a decimal number must be between 4.9E-324 and 1.7E308; write zero as 0"
		}
		return token{symbol: literalToken, source: s[:end], value: value{kind: double, x: x}}, ""
	}
	n, err := strconv.ParseInt(s[:end], 10, 64)
	if err != nil || (s[0] == '0' && end > 1) {
		return t, "an integer must fit 64 bits and have no leading zero"
	}
	if n != 0 && has(end, "lL") {
		end++
	}
	v := value{kind: integer, n: n}
	if n > math.MaxInt32 { // the suffix has no effect
		v.kind = long
	}
	return token{symbol: literalToken, source: s[:end], value: v}, ""
}
