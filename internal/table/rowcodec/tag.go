package rowcodec

import "strings"

// msgpackTag is a parsed struct tag, such as "name,omitempty,alias:old".
type msgpackTag struct {
	name    string
	options map[string]string
}

func (t msgpackTag) has(option string) bool {
	_, ok := t.options[option]
	return ok
}

// parseTag parses a tag as the library does.
func parseTag(text string) msgpackTag {
	tag := msgpackTag{options: map[string]string{}}
	for first := true; text != ""; first = false {
		var key, value string
		switch i := strings.IndexAny(text, ",:'"); {
		case i < 0 || text[i] == ',':
			value, text, _ = strings.Cut(text, ",")
		case text[i] == ':':
			key = strings.TrimSpace(text[:i])
			value, text = cutTagValue(text[i+1:])
		default:
			value, text = cutTagValue(text[i:])
		}
		value = strings.TrimSpace(value)
		switch {
		case key != "":
			tag.options[key] = value
		case first:
			tag.name = value
		default:
			tag.options[value] = ""
		}
	}
	return tag
}

// cutTagValue cuts a value in single quotes, or one that ends at a comma outside of parentheses.
func cutTagValue(text string) (value, rest string) {
	text, quoted := strings.CutPrefix(text, "'")
	var out []byte
	depth := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text) && (!quoted || text[i+1] == '\''):
			i++
		case quoted && c == '\'':
			return string(out), strings.TrimPrefix(text[i+1:], ",")
		case !quoted && c == ',' && depth == 0:
			return string(out), text[i+1:]
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
		}
		out = append(out, text[i])
	}
	return string(out), ""
}
