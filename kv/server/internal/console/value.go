package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"html/template"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

// The limits of a value's page. Text and hex are paged; JSON and msgpack are shown whole or not at all.
const (
	textPageBytes = 32 << 10
	hexPageBytes  = 4 << 10
	maxJSONBytes  = 128 << 10
	maxJSONHTML   = 384 << 10
)

// value is a value, message or log entry, and the part of it that the viewer has asked for.
type value struct {
	Bytes []byte
	// format is empty to choose one by the content.
	format string
	offset uint64
	// pinned are the query parameters that identify this value in links.
	pinned []any
	v      *visit
}

func (v *visit) newValue() value {
	return value{format: v.query.Get("as"), offset: v.number("byte"), v: v}
}

func (x value) raw() []byte { return x.Bytes }

// formatted is a value as the template "value" shows it.
type formatted struct {
	Format  string
	Formats []formatTab
	HTML    template.HTML
	// Problem is why the value can't be shown in Format.
	Problem string
	// The bytes [From, To) of Size are shown. Previous and Next are the addresses of the others.
	From, To, Size           int
	Previous, Next, Download string
}

type formatTab struct{ Name, Label, Link string }

// Format formats the value. Templates call it, so it runs within the budget's limit on loads.
func (x value) Format() formatted {
	with := func(pairs ...any) string { return x.v.With(append(pairs, x.pinned...)...) }
	f := formatted{Format: x.format, Size: len(x.Bytes), To: len(x.Bytes), Download: with("download", 1)}
	for _, tab := range []formatTab{{Name: "text", Label: "Text"}, {Name: "json", Label: "JSON"},
		{Name: "msgpack", Label: "MessagePack"}, {Name: "hex", Label: "Hex"}} {
		tab.Link = with("as", tab.Name, "byte", 0)
		f.Formats = append(f.Formats, tab)
	}
	plain, structured := "hex", "msgpack"
	if isText(x.Bytes) {
		plain, structured = "text", "json"
	}
	if f.Format == "" && (plain == "text" || isMsgpack(x.Bytes)) {
		f.Format = structured
	}
	if f.Format == "json" || f.Format == "msgpack" {
		var err error
		if f.HTML, err = structuredHTML(x.Bytes, f.Format); err == nil {
			return f
		} else if x.format != "" {
			f.Problem = err.Error()
			return f
		}
	}
	if f.Format != "text" && f.Format != "hex" {
		f.Format = plain
	}
	step := textPageBytes
	if f.Format == "hex" {
		step = hexPageBytes
	}
	f.From = int(min(x.offset, uint64(max(f.Size-1, 0)))) / step * step
	f.To = min(f.From+step, f.Size)
	if f.From > 0 {
		f.Previous = with("as", f.Format, "byte", f.From-step)
	}
	if f.To < f.Size {
		f.Next = with("as", f.Format, "byte", f.To)
	}
	if f.Format == "hex" {
		f.HTML = hexHTML(x.Bytes[f.From:f.To], f.From)
	} else {
		f.HTML = textHTML(x.Bytes[runeStart(x.Bytes, f.From):runeStart(x.Bytes, f.To)])
	}
	return f
}

var errTooLarge = errors.New("it is too large; use Text or Hex, or download it")

func structuredHTML(b []byte, format string) (_ template.HTML, err error) {
	switch {
	case len(b) > maxJSONBytes:
		return "", errTooLarge
	case format == "msgpack":
		b, err = msgpackscan.JSONWithin(b, maxJSONHTML)
	default:
		err = json.Unmarshal(b, new(json.RawMessage))
	}
	if err == nil {
		if html, fits := jsonHTML(b, maxJSONHTML); fits {
			return html, nil
		}
	}
	return "", cmp.Or(err, errTooLarge)
}
