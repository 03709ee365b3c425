package overview

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"html/template"
	"net/http"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/serve/web"
)

//go:embed page.html
var pageText string

var page = template.Must(web.Templates().New("page").Funcs(template.FuncMap{
	"size": web.Size[uint64], "sizeRate": web.Size[float64], "rate": rateText, "count": web.Count,
	"cell": cellText, "isNumber": isNumber, "names": namesText,
}).Parse(pageText))

// ServePage serves the cluster page. With the query parameter "all", the page adds a table of all
// replicas and does not shorten long lists. With "part=main", the response has only the page's main
// content.
func (w *Watcher) ServePage(out http.ResponseWriter, r *http.Request, sight rights.Sight, frame web.Frame) {
	c := w.Look(r.Context())
	c.limitTo(sight)
	v := newView(c, r.URL.Query().Has("all"))
	v.Frame = frame
	var b bytes.Buffer
	name := "page"
	if r.URL.Query().Get("part") == "main" {
		name = "main"
	}
	if err := page.ExecuteTemplate(&b, name, v); err != nil {
		http.Error(out, err.Error(), http.StatusInternalServerError)
		return
	}
	v.SetHeaders(out.Header())
	_, _ = out.Write(b.Bytes())
}

// ServeJSON serves the cluster's state as JSON.
func (w *Watcher) ServeJSON(out http.ResponseWriter, r *http.Request, sight rights.Sight) {
	c := w.Look(r.Context())
	c.limitTo(sight)
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		http.Error(out, err.Error(), http.StatusInternalServerError)
		return
	}
	out.Header().Set("Content-Type", "application/json")
	out.Header().Set("Cache-Control", "no-store")
	_, _ = out.Write(append(b, '\n'))
}
