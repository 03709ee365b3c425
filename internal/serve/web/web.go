package web

import (
	"crypto/rand"
	_ "embed"
	"fmt"
	"html/template"
	"net/http"
)

var (
	//go:embed frame.html
	frameText string
	//go:embed style.css
	style string
)

// Frame is the argument of the templates "head" and "navigation".
type Frame struct {
	// Nonce marks the page's own style and script. NewFrame sets it.
	Nonce string
	// Section is the current entry of the navigation, in lower case.
	Section string
	// Data reports whether the data pages are enabled, and Store is the store that links keep.
	Data  bool
	Store string
	// User is the viewer, if known. SignOut reports whether the viewer has a session to end.
	User    string
	SignOut bool
}

// NewFrame returns the frame of one response.
func NewFrame(section string, data bool) Frame {
	return Frame{Nonce: rand.Text(), Section: section, Data: data}
}

// Templates returns a new set that has the templates of the frame.
func Templates() *template.Template {
	return template.Must(template.New("frame").Funcs(template.FuncMap{
		"style": func() template.CSS { return template.CSS(style) },
	}).Parse(frameText))
}

// policy allows a page its own style and script, and requests to its own node.
const policy = "default-src 'none'; script-src 'nonce-%[1]s'; style-src 'nonce-%[1]s'; connect-src 'self'; " +
	"img-src data:; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"

// SetHeaders sets the headers of a page, which prevent caching and use by other sites.
func (f *Frame) SetHeaders(h http.Header) {
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", fmt.Sprintf(policy, f.Nonce))
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin") // with no-referrer, forms would send "Origin: null"
	h.Set("X-Content-Type-Options", "nosniff")
}
