package remoting

import (
	"encoding/json"
	"strconv"
	"strings"
)

// For each message, two JSON headers are read and two are written, and package encoding/json would
// take a fifth of the time per message. So this file parses headers in the form that official
// clients write, and falls back to encoding/json for anything else.

// headerReader parses a header. ok becomes false at the first input that needs encoding/json.
type headerReader struct {
	text string
	at   int
	ok   bool
}

// readHeader parses a whole header. It returns false if the header needs encoding/json.
func readHeader(text string) (h jsonHeader, ok bool) {
	r := headerReader{text: text, ok: true}
	r.object(func(key string) {
		switch key {
		case "code":
			h.Code = Code(r.number())
		case "version":
			h.Version = int(r.number())
		case "opaque":
			h.Opaque = r.number()
		case "flag":
			h.Flag = r.number()
		case "language":
			h.Language = r.string()
		case "remark":
			h.Remark = r.string()
		case "extFields":
			if h.Fields == nil { // counting again for a repeated key would take quadratic time
				h.Fields = make(fields, 0, min(usualFields, strings.Count(text[r.at:], ":")))
			}
			r.object(func(name string) { h.Fields = append(h.Fields, field{name, r.string()}) })
		case "serializeTypeCurrentRPC": // the Java client says that this is JSON
			r.string()
		default:
			r.ok = false
		}
	})
	return h, r.ok && r.at == len(text)
}

// object reads {"key":value,…}; value reads what follows a key.
func (r *headerReader) object(value func(key string)) {
	r.expect('{')
	if r.next('}') {
		return
	}
	for r.ok {
		key := r.string()
		r.expect(':')
		value(key)
		if r.next('}') {
			return
		}
		r.expect(',')
	}
}

// next consumes c if it is the next character, and reports whether it was.
func (r *headerReader) next(c byte) bool {
	if r.at < len(r.text) && r.text[r.at] == c {
		r.at++
		return true
	}
	return false
}

func (r *headerReader) expect(c byte) { r.ok = r.next(c) && r.ok }

func (r *headerReader) number() int32 {
	begin := r.at
	for r.at < len(r.text) && (r.text[r.at] == '-' || (r.text[r.at] >= '0' && r.text[r.at] <= '9')) {
		r.at++
	}
	n, err := strconv.ParseInt(r.text[begin:r.at], 10, 32)
	r.ok = r.ok && err == nil && strconv.Itoa(int(n)) == r.text[begin:r.at]
	return int32(n)
}

// string reads an ASCII string. It supports only \u00XX escapes, which encode the control
// characters that separate a message's properties.
func (r *headerReader) string() string {
	r.expect('"')
	var out strings.Builder
	for begin := r.at; r.at < len(r.text); r.at++ {
		switch c := r.text[r.at]; {
		case c == '"':
			rest := r.text[begin:r.at]
			r.at++
			if out.Len() == 0 {
				return rest
			}
			out.WriteString(rest)
			return out.String()
		case c == '\\':
			if !strings.HasPrefix(r.text[r.at:], `\u00`) || len(r.text) < r.at+6 {
				r.ok = false
				return ""
			}
			n, err := strconv.ParseUint(r.text[r.at+4:r.at+6], 16, 7)
			r.ok = r.ok && err == nil
			if out.Len() == 0 {
				out.Grow(max(0, strings.IndexByte(r.text[begin:], '"')))
			}
			out.WriteString(r.text[begin:r.at])
			out.WriteByte(byte(n))
			r.at += 5
			begin = r.at + 1
		case c < ' ' || c >= 0x80:
			r.ok = false
			return ""
		}
	}
	r.ok = false
	return ""
}

// append appends the header to dst.
func (h *jsonHeader) append(dst []byte) []byte {
	number := func(name string, n int64) {
		dst = append(dst, name...)
		dst = strconv.AppendInt(dst, n, 10)
	}
	number(`{"code":`, int64(h.Code))
	dst = appendString(append(dst, `,"language":`...), h.Language)
	number(`,"version":`, int64(h.Version))
	number(`,"opaque":`, int64(h.Opaque))
	number(`,"flag":`, int64(h.Flag))
	dst = appendString(append(dst, `,"remark":`...), h.Remark)
	dst = append(dst, `,"extFields":{`...)
	for i, f := range h.Fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(appendString(dst, f.name), ':')
		dst = appendString(dst, f.value)
	}
	return append(dst, '}', '}')
}

func appendString(dst []byte, s string) []byte {
	begin := len(dst)
	dst = append(dst, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\' || c >= 0x7f:
			quoted, _ := json.Marshal(s) // cannot fail for a string
			return append(dst[:begin], quoted...)
		case c < ' ':
			dst = append(dst, '\\', 'u', '0', '0', '0'+c>>4, "0123456789abcdef"[c&15])
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
