package access

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// String formats a rule in the syntax that ParseRule accepts: the rights, the group and the keys.
//
//	read kv:topics/orders          one key
//	read,write kv:topics/*         the keys that begin with topics/
//	read kv:[a,c)                  the keys from a up to but excluding c; [a,) has no end
//	lease kv                       the whole group
//	read *                         all groups
//
// A group name or key that would be ambiguous is quoted like a Go string literal.
func (r Rule) String() string {
	group := "*"
	if r.Group != "" {
		group = quoted(r.Group, func(s string) bool { return strings.ContainsAny(s, ":*/") })
	}
	if keys := r.keys(); keys != "" {
		group += ":" + keys
	}
	return r.Rights.String() + " " + group
}

// keys formats the keys of a rule. It returns "" for all keys.
func (r *Rule) keys() string {
	switch {
	case len(r.From) == 0 && len(r.To) == 0:
		return ""
	case bytes.Equal(r.To, append(bytes.Clone(r.From), 0)):
		return quoted(string(r.From), func(s string) bool { return s[0] == '[' || strings.HasSuffix(s, "*") })
	case len(r.From) > 0 && bytes.Equal(r.To, model.PrefixEnd(r.From)):
		return quoted(string(r.From), func(s string) bool { return s[0] == '[' }) + "*"
	}
	inInterval := func(s string) bool { return strings.ContainsAny(s, ",)") }
	from, to := "", ""
	if len(r.From) > 0 {
		from = quoted(string(r.From), inInterval)
	}
	if len(r.To) > 0 {
		to = quoted(string(r.To), inInterval)
	}
	return "[" + from + "," + to + ")"
}

// quoted puts text in quotes if it needs them.
func quoted(s string, ambiguous func(string) bool) string {
	if s == "" || s[0] == '"' || !utf8.ValidString(s) ||
		strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) ||
		strings.TrimSpace(s) != s || ambiguous(s) {
		return strconv.Quote(s)
	}
	return s
}

// ParseRule parses a rule such as "read,write kv:topics/*". [Rule.String] describes the syntax. A
// rule without a group applies to all groups.
func ParseRule(text string) (Rule, error) {
	rule, err := parseRule(text)
	if err != nil {
		return Rule{}, fmt.Errorf("the rule %.256q: %w", text, err)
	}
	return rule, nil
}

func parseRule(text string) (r Rule, err error) {
	rights, rest := cutSpace(text)
	for strings.HasSuffix(rights, ",") && rest != "" { // "read, write"
		more, behind := cutSpace(rest)
		rights, rest = rights+more, behind
	}
	if r.Rights, err = parseRight(rights); err != nil {
		return r, err
	}
	group, rest, err := word(rest, ":")
	if err != nil {
		return r, err
	}
	r.Group = group.text
	if group.text == "*" && !group.quoted {
		r.Group = ""
	}
	switch {
	case !group.quoted && strings.Contains(r.Group, "*"), !group.quoted && strings.Contains(r.Group, "/"):
		return r, fmt.Errorf("expected a group before the keys, as in kv:%s, found none", r.Group)
	case rest == "" || rest == ":":
		return r, nil
	case r.Rights&(Members|Admin) != 0 || r.Rights&(Read|Write) == 0:
		return r, fmt.Errorf("expected no keys after the group, as %v does not apply to keys, found %.256q",
			r.Rights&^(Read|Write), rest[1:])
	}
	return r, r.parseKeys(rest[1:])
}

// cutSpace cuts text at its first space.
func cutSpace(text string) (first, rest string) {
	text = strings.TrimSpace(text)
	if i := strings.IndexFunc(text, unicode.IsSpace); i >= 0 {
		return text[:i], strings.TrimSpace(text[i:])
	}
	return text, ""
}

// parseKeys parses the output of keys.
func (r *Rule) parseKeys(text string) error {
	if strings.HasPrefix(text, "[") {
		from, rest, err := word(text[1:], ",")
		if err != nil {
			return err
		}
		to, rest, err := word(strings.TrimPrefix(rest, ","), ")")
		if err == nil && rest != ")" {
			err = errors.New("expected [FROM,TO) for the keys from FROM up to but excluding TO")
		}
		r.From, r.To = []byte(from.text), []byte(to.text)
		return err
	}
	key, rest, err := word(text, "")
	switch {
	case err != nil:
		return err
	case key.quoted && rest == "*":
		r.setPrefix(key.text)
	case rest != "":
		return fmt.Errorf("expected nothing after the key except an optional *, found %.256q", rest)
	case !key.quoted && strings.HasSuffix(key.text, "*"):
		r.setPrefix(strings.TrimSuffix(key.text, "*"))
	default:
		r.From, r.To = []byte(key.text), append([]byte(key.text), 0)
	}
	return nil
}

func (r *Rule) setPrefix(prefix string) {
	r.From, r.To = []byte(prefix), model.PrefixEnd([]byte(prefix))
}

// ruleWord is a part of a rule.
type ruleWord struct {
	text   string
	quoted bool
}

// word cuts text before the first of the separator's characters, or after its closing quote.
func word(text, separator string) (w ruleWord, rest string, err error) {
	if strings.HasPrefix(text, `"`) {
		quoted, err := strconv.QuotedPrefix(text)
		if err != nil {
			return w, "", fmt.Errorf("expected a closing quote: %s", text)
		}
		w.text, err = strconv.Unquote(quoted)
		w.quoted, rest = true, text[len(quoted):]
		if err == nil && separator != "" && rest != "" && !strings.HasPrefix(rest, separator) {
			err = fmt.Errorf("expected %s behind %s, found %.256q", separator, quoted, rest)
		}
		return w, rest, err
	}
	at := len(text)
	if i := strings.Index(text, separator); separator != "" && i >= 0 {
		at = i
	}
	w.text = text[:at]
	return w, text[at:], nil
}
