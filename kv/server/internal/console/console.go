package console

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/serve/web"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// The limits of a page (docs/internals/bounds.md, "Console").
const (
	pageRows = 100
	// readBytes is about how much a page reads of values for their previews.
	readBytes = 8 << 20
	// scanTime is how long a page counts keys or searches the history.
	scanTime = 250 * time.Millisecond
	// pageTimeout bounds all waits of a page.
	pageTimeout = 10 * time.Second
)

// Options are the settings of the console.
type Options struct {
	Service *service.Service
	// Groups returns the cluster's current groups in a new slice, and Lookup is service.Options.Lookup.
	Groups func() []Group
	Lookup func(name string) service.Group
	// Admins returns the known addresses of the admin ports, by node.
	Admins func(context.Context) map[string]string
	// Locate returns the error of a client that asks for a group which is not on this node.
	Locate func(ctx context.Context, group string) error
	// Cluster and Node are the names to show.
	Cluster, Node string
	// Hosts are the node's own host names.
	Hosts web.Hosts
	// Data is false if the caller passes on only the sign-in and the sign-out, for the cluster page.
	Data bool
	// NeedsIdentity refuses anonymous viewers even while there are no users.
	NeedsIdentity bool
	// NeedsCertificate refuses viewers without a client certificate, unless Identify is set.
	NeedsCertificate bool
	// Identify, if not nil, names the viewer in place of sessions, tokens and certificates.
	Identify func(*http.Request) (user string, err error)
	// Locks serves service.OpLocks.
	Locks func(context.Context, *service.Request, service.Group, *rpc.LocksArgs) (*rpc.LocksResult, error)
	// Archive is nil if the node takes no continuous backups.
	Archive *archive.Archive
}

type console struct {
	Options
	sessions *sessions
	// archiveTurn lets one page at a time load the archive's manifest.
	archiveTurn chan struct{}
}

// New returns the handler of all paths under /console/.
func New(opts Options) Handler {
	c := &console{Options: opts, sessions: newSessions(opts.Cluster, opts.Node), archiveTurn: make(chan struct{}, 1)}
	return Handler{Handler: c.budgeted(c.serve), c: c}
}

// pages has each page by the name of its path and template. load returns the template's Body.
var pages = map[string]struct {
	section string
	load    func(*visit) (any, error)
}{
	"keys":      {"keys", (*visit).keys},
	"key":       {"keys", (*visit).key},
	"changes":   {"changes", (*visit).changes},
	"tables":    {"tables", (*visit).tables},
	"table":     {"tables", (*visit).table},
	"streams":   {"streams", (*visit).streams},
	"stream":    {"streams", (*visit).stream},
	"consumers": {"streams", (*visit).consumers},
	"jobs":      {"streams", (*visit).jobs},
	"dead":      {"streams", (*visit).dead},
	"message":   {"streams", (*visit).message},
	"logs":      {"logs", (*visit).logs},
	"log":       {"logs", (*visit).log},
	"entry":     {"logs", (*visit).entry},
	"leases":    {"leases", (*visit).leases},
	"lease":     {"leases", (*visit).lease},
	"locks":     {"locks", (*visit).locks},
	"backups":   {"backups", (*visit).backups},
}

// visit is one request for a page. Its exported fields and methods are for the templates.
type visit struct {
	web.Frame
	// Title names the page. Group is the store or log that it shows, and Stores are those to
	// choose from.
	Title, Group string
	Stores       []Group
	// Elsewhere links to the Stores on other nodes, except for MoreElsewhere of them.
	Elsewhere     []namedLink
	MoreElsewhere int
	// Consoles links to the nodes of Group, if it is not on this node.
	Consoles []namedLink
	// Stale reports that the node could not confirm with a majority that its data is current.
	Stale bool
	// Live reports that the page follows new data.
	Live bool
	// More is the address at which the page's script continues a count or a search that has reached a limit.
	More string
	Body any

	c      *console
	ctx    context.Context
	name   string
	query  url.Values
	caller service.Caller
	// admins is the result of Options.Admins, once it was needed.
	admins map[string]string
	// invalid is the first problem with the query.
	invalid error
	// status is that of a page that has loaded, or 0 for 200.
	status int
}

func (c *console) serve(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	v := &visit{c: c, ctx: ctx, name: strings.TrimPrefix(r.URL.Path, "/console/")}
	page, exists := pages[v.name]
	v.Frame = web.NewFrame(page.section, c.Data)
	v.SetHeaders(w.Header())
	v.query, v.invalid = url.ParseQuery(r.URL.RawQuery)
	if v.invalid != nil {
		v.invalid = rpc.BadRequest("query", "%v", v.invalid)
	}
	err := cmp.Or(budget.From(ctx).Reserve(ctx, len(r.URL.RawQuery), budget.Overhead), checkSite(r))
	switch {
	case err != nil:
		v.fail(w, err)
	case r.Method == http.MethodPost && v.name == "signin":
		v.signIn(w, r)
	case r.Method == http.MethodPost && v.name == "signout":
		c.sessions.end(w, r)
		http.Redirect(w, r, c.home(), http.StatusSeeOther)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		v.User, v.SignOut = c.viewer(r)
		v.problem(w, http.StatusMethodNotAllowed, "Not allowed", "The console is read-only.")
	case v.name == "" || v.name == "signin":
		http.Redirect(w, r, firstPage, http.StatusSeeOther)
	case !exists:
		v.User, v.SignOut = c.viewer(r)
		v.problem(w, http.StatusNotFound, "Not found", "There is no such page.")
	case v.admit(w, r):
		v.Title = strings.ToUpper(v.name[:1]) + v.name[1:]
		if v.Body, err = page.load(v); err != nil {
			v.fail(w, err)
		} else if value, ok := v.Body.(interface{ raw() []byte }); ok && v.query.Has("download") {
			download(w, value.raw())
		} else {
			v.render(w, cmp.Or(v.status, http.StatusOK), v.name)
		}
	}
}

const firstPage = "/console/keys"

// read passes a request through the service. Any replica serves it, linearizably. Without a majority
// it reads this node's copy, which the service allows only if no right can have been revoked.
func read[T any](
	v *visit, r service.Request, call func(context.Context, *service.Request, service.Group) (T, error),
) (T, error) {
	r.Caller, r.Group, r.Forward = v.caller, v.Group, true
	r.Invalid = cmp.Or(v.invalid, r.Invalid)
	at := func(level kv.ReadLevel) (T, error) {
		r := r
		if r.Group != "" {
			r.Level = &level
		}
		return service.Do(v.ctx, v.c.Service, &r, func(ctx context.Context, g service.Group) (T, error) {
			return call(ctx, &r, g)
		})
	}
	result, err := at(kv.Linearizable)
	if code := errcode.Of(err); code == rpc.CodeNotLeader || code == rpc.CodeUnavailable {
		result, err = at(kv.Local)
		v.Stale = err == nil
	}
	return result, err
}

// number returns a parameter of the query, 0 if it is missing.
func (v *visit) number(name string) uint64 {
	n, err := strconv.ParseUint(cmp.Or(v.query.Get(name), "0"), 10, 64)
	if err != nil {
		v.invalid = cmp.Or(v.invalid, error(rpc.BadRequest(name, "expected a number, found %.40q", v.query.Get(name))))
	}
	return n
}

// prefix returns the prefix of a link, or the one that was typed, which may be a quoted Go string.
func (v *visit) prefix() []byte {
	typed := v.query.Get("q")
	if unquoted, err := strconv.Unquote(typed); err == nil && typed[0] == '"' {
		typed = unquoted
	}
	return []byte(cmp.Or(v.query.Get("prefix"), typed))
}

// Link returns the address of a page in the same group. pairs are names and values of parameters.
// Zero values are left out.
func (v *visit) Link(page string, pairs ...any) string {
	query := url.Values{}
	if v.Group != "" {
		query.Set("group", v.Group)
	}
	return link(page, query, pairs)
}

// With returns the address of this page with some parameters replaced.
func (v *visit) With(pairs ...any) string {
	query := url.Values{}
	for name := range v.query {
		query.Set(name, v.query.Get(name))
	}
	return link(v.name, query, pairs)
}

func link(page string, query url.Values, pairs []any) string {
	for i := 0; i < len(pairs); i += 2 {
		name, value := pairs[i].(string), pairs[i+1]
		if b, ok := value.([]byte); ok {
			value = string(b)
		}
		query.Set(name, fmt.Sprint(value))
		if reflect.ValueOf(value).IsZero() {
			query.Del(name)
		}
	}
	return "/console/" + page + "?" + query.Encode()
}

// Where names the cluster and the node that serves the page. A page that is never updated also says how old it is.
func (v *visit) Where() string {
	where := v.c.Cluster + " · " + v.c.Node
	if v.Live {
		return where
	}
	return where + " · as of " + time.Now().UTC().Format(time.DateTime)
}

//go:embed *.html
var files embed.FS

//go:embed live.js
var liveScript string

//go:embed search.js
var searchScript string

var templates = sync.OnceValue(func() *template.Template {
	return template.Must(web.Templates().Funcs(template.FuncMap{
		"name": nameHTML, "short": shortHTML, "typed": typedText, "duration": web.Duration, "when": timeText,
		"failure": failureHTML, "wholeFailure": wholeFailureHTML,
		"count":        func(n any) string { return web.Count(unsigned(n)) },
		"size":         func(n any) string { return web.Size(unsigned(n)) },
		"liveScript":   func() template.JS { return template.JS(liveScript) },
		"searchScript": func() template.JS { return template.JS(searchScript) },
	}).ParseFS(files, "*.html"))
})

// unsigned converts an integer of any type.
func unsigned(n any) uint64 { return reflect.ValueOf(n).Convert(reflect.TypeFor[uint64]()).Uint() }

func timeText(t time.Time) string {
	if t.Unix() <= 0 { // A missing time is the zero Time, or is stored as 0.
		return "unknown"
	}
	return t.UTC().Format("2006-01-02 15:04:05.000")
}

// render sends a page. In the memory budget, its HTML replaces the data that was read.
func (v *visit) render(w http.ResponseWriter, status int, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(v.ctx), pageTimeout) // it may report a timeout
	defer cancel()
	hold := budget.From(ctx)
	html, err := budget.Load(ctx, hold, func() ([]byte, error) {
		var b bytes.Buffer
		t := templates()
		err := errors.Join(t.ExecuteTemplate(&b, "top", v), t.ExecuteTemplate(&b, name, v),
			t.ExecuteTemplate(&b, "bottom", v))
		hold.Charge(1, b.Cap())
		return b.Bytes(), err
	})
	if err != nil {
		status, _ = statusOf(errcode.Of(err))
		http.Error(w, err.Error(), status)
		return
	}
	w.WriteHeader(status)
	_, _ = w.Write(html) // fails only if the viewer is gone
}

func download(w http.ResponseWriter, value []byte) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="value.bin"`)
	_, _ = w.Write(value) // fails only if the viewer is gone
}

// fail sends the page for an error.
func (v *visit) fail(w http.ResponseWriter, err error) {
	if errors.Is(err, service.ErrAbsent) {
		v.explainAbsence(w)
		return
	}
	e := errcode.Wire(err)
	if e.Code == rpc.CodeDenied && v.Group != "" && !v.c.Service.Sight(v.caller.Who).Names(v.Group) {
		// The service names the missing right, which would tell whether there is such a store.
		e = rights.Denied("you have no right on %.256q", v.Group)
	}
	status, title := statusOf(e.Code)
	if v.Group != "" && (status == http.StatusNotFound || status == http.StatusGone) {
		title = fmt.Sprintf("%s in %.256s", title, v.Group)
	}
	v.problem(w, status, title, cmp.Or(e.Message, e.Field+": "+e.Problem))
}

func (v *visit) problem(w http.ResponseWriter, status int, title, reason string) {
	v.Title, v.Body = title, reason
	v.Live, v.More = false, ""
	v.render(w, status, "problem")
}

func statusOf(code rpc.Code) (status int, title string) {
	switch code {
	case rpc.CodeDenied:
		return http.StatusForbidden, "Permission denied"
	case rpc.CodeNotFound, rpc.CodeNoStream, rpc.CodeFutureRevision:
		return http.StatusNotFound, "Not found"
	case rpc.CodeCompacted, rpc.CodeRevisionCompacted, rpc.CodeOffsetRemoved, rpc.CodeStreamDeleted:
		return http.StatusGone, "No longer stored"
	case rpc.CodeBadRequest, rpc.CodeTooLarge:
		return http.StatusBadRequest, "Invalid request"
	case rpc.CodeFailed, rpc.CodeCorrupt:
		return http.StatusInternalServerError, "The page failed to load"
	}
	return http.StatusServiceUnavailable, "Temporarily unavailable"
}

func errNotFound(reason string) error { return &rpc.Error{Code: rpc.CodeNotFound, Message: reason} }
