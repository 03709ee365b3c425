package text

import (
	"fmt"
	"unicode"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/runenames"
)

// ownNames are names for characters whose Unicode name is missing or obscure.
var ownNames = map[rune]string{
	0: "NUL", '\a': "BELL", '\b': "BACKSPACE", '\t': "TAB", '\n': "LINE FEED", '\v': "VERTICAL TAB",
	'\f': "FORM FEED", '\r': "CARRIAGE RETURN", 0x1b: "ESCAPE", 0x7f: "DELETE", 0x85: "NEXT LINE",
	byteOrderMark: "BYTE-ORDER MARK",
}

// Named returns a character's name and code point, such as NO-BREAK SPACE (U+00A0).
func Named(r rune) string {
	name := ownNames[r]
	if name == "" && unicode.IsControl(r) {
		name = "CONTROL CHARACTER"
	}
	if name == "" {
		name = runenames.Name(r)
	}
	if name == "" {
		return fmt.Sprintf("the character %U", r)
	}
	return fmt.Sprintf("%s (%U)", name, r)
}

// shown formats a character for a message: the character and its name, or only the name.
func shown(r rune) string {
	if r > ' ' && r < 0x7f {
		return string(r)
	}
	if r != ' ' && unicode.IsGraphic(r) && !invisible(r) {
		return string(r) + " " + Named(r)
	}
	return Named(r)
}

// invisible reports whether a character is invisible or looks like a plain space: control and format
// characters, fillers, and all spaces except the plain one.
func invisible(r rune) bool {
	const brailleBlank = 0x2800
	if r >= ' ' && r < 0x7f {
		return false
	}
	return unicode.IsControl(r) || r == brailleBlank ||
		unicode.In(r, unicode.Z, unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}

// IsDash reports whether a character is a non-ASCII dash.
func IsDash(r rune) bool { return r > 0x7f && unicode.Is(unicode.Dash, r) }

// isQuote reports whether a character can be mistaken for an ASCII quote.
func isQuote(r rune) bool { return (r > 0x7f && unicode.Is(unicode.Quotation_Mark, r)) || r == '´' }

var singleQuotes = []rune{'‘', '’', '‚', '‛', '‹', '›', '´', '＇'}

// remedy returns advice on what to write instead of a character.
func remedy(r rune) string {
	switch {
	case unicode.Is(unicode.Z, r):
		return "write a plain space"
	case invisible(r):
		return "remove it"
	case isQuote(r):
		for _, q := range singleQuotes {
			if r == q {
				return "write '"
			}
		}
		return `write "`
	case IsDash(r):
		return "write -"
	}
	return "write " + norm.NFKC.String(string(r))
}
