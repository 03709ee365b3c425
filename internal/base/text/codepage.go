package text

import (
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Misread detects text that was written as UTF-8 and then decoded with a code page, so that ü has
// become ├╝. Windows PowerShell does that to output that it redirects to a file. The zero value is
// ready to use.
type Misread struct {
	// pages are the code pages that explain all text so far. It is nil until non-ASCII text is seen.
	pages []*charmap.Charmap
	found bool
}

// Examine examines text from the file. False positives are rare: correct text with accents is almost
// never valid UTF-8 when it is encoded with a code page.
func (m *Misread) Examine(text []byte) {
	if (m.found && m.pages == nil) || ascii(text) || !utf8.Valid(text) {
		return
	}
	if !m.found {
		m.found = true
		m.pages = []*charmap.Charmap{
			charmap.CodePage437, charmap.CodePage850, charmap.CodePage852, charmap.CodePage858,
			charmap.CodePage866, charmap.Windows1250, charmap.Windows1251, charmap.Windows1252,
		}
	}
	var left []*charmap.Charmap
	for _, p := range m.pages {
		if before, err := p.NewEncoder().Bytes(text); err == nil && utf8.Valid(before) && !ascii(before) {
			left = append(left, p)
		}
	}
	m.pages = left
}

// Page returns the name of the code page that explains all text, or "" if there is none.
func (m *Misread) Page() string {
	if len(m.pages) == 0 {
		return ""
	}
	return m.pages[0].String()
}

func ascii(text []byte) bool {
	for _, b := range text {
		if b >= utf8.RuneSelf {
			return false
		}
	}
	return true
}
