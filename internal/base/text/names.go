package text

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// CheckName validates a permanent name. It rejects invisible and easily confused characters,
// because users could not type such a name.
func CheckName(name string) error {
	for i, r := range name {
		switch _, size := utf8.DecodeRuneInString(name[i:]); {
		case r == utf8.RuneError && size == 1:
			return fmt.Errorf("found the byte %#x%s, which is not valid UTF-8", name[i], positionAfter(name[:i]))
		case r == utf8.RuneError:
			return fmt.Errorf("found %s%s, which stands for bytes that are not valid UTF-8: save the file as UTF-8",
				Named(r), positionAfter(name[:i]))
		case invisible(r), isQuote(r), IsDash(r), !norm.NFKC.IsNormalString(string(r)):
			return suspiciousCharError(name, i, r)
		}
	}
	if n := len(name); n > 0 && (strings.ContainsRune(` "'`, rune(name[0])) || strings.ContainsRune(` "'`, rune(name[n-1]))) {
		return fmt.Errorf("found a space or a quote at the beginning or the end of %q: remove it", name)
	}
	return checkAccents(name)
}

// checkAccents rejects a decomposed letter: a base character and a combining accent, as in macOS
// file names. It looks the same as the single character that keyboards produce.
func checkAccents(name string) error {
	before := ""
	for i, r := range name {
		if one := norm.NFC.String(before + string(r)); before != "" && utf8.RuneCountInString(one) == 1 {
			return fmt.Errorf("found %s%s: write %s as one character", Named(r), positionAfter(name[:i]), one)
		}
		before = string(r)
	}
	return nil
}

// Found quotes an unexpected value for an error message. It names any invisible characters.
func Found(value string) string {
	if value == "" {
		return "nothing"
	}
	if err := CheckName(value); err != nil {
		return fmt.Sprintf("%q: %v", value, err)
	}
	return strconv.Quote(value)
}

// CheckAddress is CheckName for host:port. It also rejects all spaces and quotes.
func CheckAddress(address string) error {
	if err := CheckName(address); err != nil {
		return err
	}
	if i := strings.IndexAny(address, ` "'`); i >= 0 {
		return fmt.Errorf("found %s%s: remove it, or write a comma between two addresses",
			shown(rune(address[i])), positionAfter(address[:i]))
	}
	return nil
}

// Hidden returns an error if an argument has a character that is probably unintended. The argument
// may be anything, so multi-line text in any language passes. Only invisible characters, and
// typographic quotes and dashes at the start, are reported.
func Hidden(argument string) error {
	if !utf8.ValidString(argument) {
		return nil // binary data, which is intentional
	}
	prose := strings.Contains(argument, " ") // prose may have spaces of other widths, too
	before := rune(0)
	for i, r := range argument {
		rest := argument[i+utf8.RuneLen(r):]
		switch {
		case i == 0 && (isQuote(r) || IsDash(r)):
			return suspiciousCharError(argument, i, r)
		case r == '\n' || r == '\t' || (r == '\r' && rest != "" && rest[0] == '\n'): // lines and columns
		case unicode.Is(unicode.Zs, r) && prose && i > 0 && rest != "":
		case invisible(r) && !joins(before, r):
			return suspiciousCharError(argument, i, r)
		}
		before = r
	}
	return nil
}

// joins reports whether an invisible character belongs to the one before it, as in emojis and in
// some scripts.
func joins(before, r rune) bool {
	const nonJoiner, joiner = 0x200c, 0x200d
	return (before > 0x7f && !invisible(before) &&
		(r == nonJoiner || r == joiner || unicode.Is(unicode.Variation_Selector, r))) ||
		(unicode.Is(unicode.Variation_Selector, before) && r == joiner)
}

func suspiciousCharError(s string, at int, r rune) error {
	return fmt.Errorf("found %s%s: %s", shown(r), positionAfter(s[:at]), remedy(r))
}

// positionAfter describes a position in a name by the text that precedes it.
func positionAfter(before string) string {
	const most = 40
	if before == "" {
		return " at the beginning"
	}
	if len(before) > most {
		before = "..." + strings.ToValidUTF8(before[len(before)-most:], "")
	}
	return fmt.Sprintf(" after %q", before)
}
