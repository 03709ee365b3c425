package console

import (
	"bytes"
	"fmt"
	"html"
	"html/template"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

const (
	// shortBytes is how much a table shows of a key or a value.
	shortBytes = 160
	// errorBytes is how much package stream stores of an error, and how much a list shows of any.
	errorBytes = 1 << 10
	// maxIndent is the depth beyond which JSON is not indented any further.
	maxIndent = 20
)

// visible reports whether a character shows as itself and has no effect on its neighbors.
func visible(r rune) bool {
	const brailleBlank = 0x2800
	return strconv.IsPrint(r) && (r < utf8.RuneSelf ||
		(r != brailleBlank && !unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)))
}

// writeText writes bytes as HTML. Invalid UTF-8 and invisible characters become highlighted Go escapes.
// With lines, line breaks and tabs stay as they are.
func writeText(out *strings.Builder, b []byte, lines bool) {
	escaping := false
	for len(b) > 0 {
		r, size := utf8.DecodeRune(b)
		plain := (visible(r) && (r != utf8.RuneError || size > 1)) || (lines && (r == '\n' || r == '\t'))
		if plain && escaping {
			out.WriteString("</span>")
		} else if !plain && !escaping {
			out.WriteString(`<span class="escape">`)
		}
		if escaping = !plain; escaping {
			quoted := strconv.QuoteToASCII(string(b[:size]))
			out.WriteString(quoted[1 : len(quoted)-1])
		} else {
			out.WriteString(html.EscapeString(string(b[:size])))
		}
		b = b[size:]
	}
	if escaping {
		out.WriteString("</span>")
	}
}

// bytesOf converts a string or a slice.
func bytesOf(text any) []byte {
	if s, ok := text.(string); ok {
		return []byte(s)
	}
	return text.([]byte)
}

// nameHTML returns a key or a name in full. Spaces at its ends are escaped, too.
func nameHTML(name any) template.HTML {
	b := bytesOf(name)
	var out strings.Builder
	spaces := func(n int) {
		if n > 0 {
			out.WriteString(`<span class="escape">` + strings.Repeat(`\x20`, n) + "</span>")
		}
	}
	rest := bytes.TrimLeft(b, " ")
	core := bytes.TrimRight(rest, " ")
	out.WriteString(`<span class="bytes">`)
	spaces(len(b) - len(rest))
	writeText(&out, core, false)
	spaces(len(rest) - len(core))
	return template.HTML(out.String() + "</span>")
}

// shortHTML is nameHTML for a table. It leaves out the middle of a long name.
func shortHTML(name any) template.HTML {
	b := bytesOf(name)
	if len(b) <= shortBytes {
		return nameHTML(b)
	}
	head, tail := runeStart(b, shortBytes/2), runeStart(b, len(b)-shortBytes/2)
	return nameHTML(b[:head]) + `<span class="escape">…</span>` + nameHTML(b[tail:])
}

// failureHTML returns an error for a table: the beginning of a long one, which opens to the whole text.
func failureHTML(text string) template.HTML {
	if len(text) <= shortBytes {
		return wholeFailureHTML(text)
	}
	return `<details><summary><span class="beginning">` + beginningHTML([]byte(text), shortBytes) + " </span>" +
		`<span class="opener">whole error</span></summary>` + wholeFailureHTML(text) + "</details>"
}

// wholeFailureHTML returns up to errorBytes of an error.
func wholeFailureHTML(text string) template.HTML {
	b := []byte(text)
	whole := `<span class="bytes">` + textHTML(b[:runeStart(b, errorBytes)]) + "</span>"
	if len(b) > errorBytes-utf8.UTFMax { // A stored error is a little shorter if its cut has split a character.
		whole += ` <span class="quiet">An error is cut after 1 KiB.</span>`
	}
	return whole
}

// runeStart returns the last index up to i that does not split a character.
func runeStart(b []byte, i int) int {
	for at := i; at < len(b) && at >= 0 && at > i-utf8.UTFMax; at-- {
		if utf8.RuneStart(b[at]) {
			return at
		}
	}
	return min(i, len(b))
}

// typedText returns a prefix as a viewer would type it: quoted if it would otherwise be ambiguous.
func typedText(b []byte) string {
	invisible := func(r rune) bool { return !visible(r) }
	if !utf8.Valid(b) || bytes.HasPrefix(b, []byte(`"`)) || bytes.ContainsFunc(b, invisible) {
		return strconv.QuoteToASCII(string(b))
	}
	return string(b)
}

// decodedMark precedes a MessagePack value that is shown as JSON, which would otherwise look like stored text.
const decodedMark template.HTML = `<span class="decoded" title="Decoded and shown as JSON">MessagePack</span> `

// previewHTML returns the beginning of a value on one line.
func previewHTML(value []byte) template.HTML {
	const maxMsgpackBytes = 4 << 10
	if len(value) <= maxMsgpackBytes && !isText(value) && isMsgpack(value) {
		if converted, err := msgpackscan.JSONWithin(value, 4*maxMsgpackBytes); err == nil {
			return decodedMark + beginningHTML(converted, shortBytes)
		}
	}
	return beginningHTML(value, shortBytes)
}

// beginningHTML returns up to limit bytes of a value on one line.
func beginningHTML(value []byte, limit int) template.HTML {
	var out strings.Builder
	out.WriteString(`<span class="bytes">`)
	end := runeStart(value, limit)
	writeText(&out, value[:end], false)
	if end < len(value) {
		out.WriteString("…")
	}
	return template.HTML(out.String() + "</span>")
}

// isText reports whether a value begins like text.
func isText(value []byte) bool {
	head := value[:runeStart(value, 4<<10)]
	return utf8.Valid(head) && !bytes.ContainsFunc(head, func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) })
}

// isMsgpack reports whether a value is a MessagePack map, array or string. Almost any short run of
// bytes is a valid number, so those don't count.
func isMsgpack(value []byte) bool {
	return len(value) > 0 && ((value[0] >= 0x80 && value[0] < 0xc0) || (value[0] >= 0xd9 && value[0] < 0xe0)) &&
		msgpackscan.Check(value) == nil
}

// textHTML returns the content of a pre element.
func textHTML(b []byte) template.HTML {
	var out strings.Builder
	writeText(&out, b, true)
	return template.HTML(out.String())
}

// hexHTML returns a hex dump of bytes that begin at offset.
func hexHTML(b []byte, offset int) template.HTML {
	var out strings.Builder
	for ; len(b) > 0; offset += 16 {
		line := bytes.Clone(b[:min(16, len(b))])
		b = b[len(line):]
		half := min(8, len(line))
		digits := fmt.Sprintf("% x  % x", line[:half], line[half:])
		for i, c := range line {
			if c < ' ' || c > '~' {
				line[i] = '.'
			}
		}
		fmt.Fprintf(&out, "<span class=\"quiet\">%08x</span>  %-48s  %s\n",
			offset, digits, html.EscapeString(string(line)))
	}
	return template.HTML(out.String())
}

// jsonHTML indents and colors valid JSON, without changing its numbers or the order of its members.
// It returns false if the result would exceed limit bytes.
func jsonHTML(b []byte, limit int) (_ template.HTML, ok bool) {
	const space = " \t\r\n"
	var out strings.Builder
	depth := 0
	newLine := func() { out.WriteString("\n" + strings.Repeat("  ", min(depth, maxIndent))) }
	for b = bytes.TrimLeft(b, space); len(b) > 0 && out.Len() <= limit; {
		n := jsonTokenLen(b)
		token, rest := b[:n], bytes.TrimLeft(b[n:], space)
		switch c := token[0]; {
		case (c == '{' || c == '[') && (rest[0] == '}' || rest[0] == ']'):
			out.Write([]byte{c, rest[0]})
			rest = bytes.TrimLeft(rest[1:], space)
		case c == '{' || c == '[' || c == ',':
			out.WriteByte(c)
			if c != ',' {
				depth++
			}
			newLine()
		case c == '}' || c == ']':
			depth--
			newLine()
			out.WriteByte(c)
		case c == ':':
			out.WriteString(": ")
		default:
			class := "literal"
			if bytes.HasPrefix(rest, []byte(":")) {
				class = "name"
			} else if c == '"' {
				class = "string"
			}
			out.WriteString(`<span class="` + class + `">`)
			writeText(&out, token, false)
			out.WriteString("</span>")
		}
		b = rest
	}
	return template.HTML(out.String()), out.Len() <= limit
}

// jsonTokenLen returns the length of the first token of valid JSON.
func jsonTokenLen(b []byte) int {
	if b[0] != '"' {
		if n := bytes.IndexAny(b, "{}[],: \t\r\n"); n >= 0 {
			return max(n, 1)
		}
		return len(b)
	}
	n := 1
	for ; b[n] != '"'; n++ {
		if b[n] == '\\' {
			n++
		}
	}
	return n + 1
}
