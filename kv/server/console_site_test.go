package server_test

import (
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

// site is the admin pages of an embedded node with the store "kv" and the log "log".
type site struct {
	t     *testing.T
	host  *kv.Host
	store *kv.Store
	pages http.Handler
	// header is sent with every request.
	header http.Header
}

func newSite(t *testing.T, change ...func(*kv.HostOptions, *server.PortOptions)) *site {
	t.Parallel()
	ports := server.PortOptions{Client: "127.0.0.1:0", AdminAccess: server.AdminAccess{Data: server.AccessOpen}}
	opts := kv.HostOptions{Node: node.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)},
		Groups: []kv.GroupOptions{kv.StoreGroup(1, "kv"), kv.LogGroup(2, "log")}}
	for _, c := range change {
		c(&opts, &ports)
	}
	opts.Frontends = []kv.Frontend{server.Frontend(ports)}
	host, err := kv.OpenHost(t.Context(), opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close()) })
	for _, name := range []string{"kv", "log"} {
		_, err = host.Group(name).WaitReady(t.Context())
		require.NoError(t, err)
	}
	return &site{t, host, host.Store("kv"), server.Of(host).Admin(), http.Header{}}
}

// request hands a request to the pages. With a form it is a POST.
func (s *site) request(address string, form url.Values) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, address, nil)
	if form != nil {
		r = httptest.NewRequest(http.MethodPost, address, strings.NewReader(form.Encode()))
	}
	if r.Header = s.header.Clone(); strings.HasPrefix(address, "/") {
		r.Host = "127.0.0.1:7413"
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w := httptest.NewRecorder()
	s.pages.ServeHTTP(w, r)
	return w
}

// get returns the main part of a page, which must have a status.
func (s *site) get(status int, address string) string {
	s.t.Helper()
	w := s.request(address, nil)
	body := w.Body.String()
	if _, main, found := strings.Cut(body, "<main"); found {
		body, _, _ = strings.Cut(main, "</main>")
	}
	require.Equal(s.t, status, w.Code, "%s: %s", address, body)
	return body
}

func (s *site) apply(ops ...model.Op) {
	s.t.Helper()
	_, err := s.store.Txn(s.t.Context(), kv.Txn{Success: ops})
	require.NoError(s.t, err)
}

func (s *site) put(keys ...string) {
	s.t.Helper()
	var ops []model.Op
	for _, key := range keys {
		ops = append(ops, model.Put([]byte(key), []byte("value of "+key)))
	}
	s.apply(ops...)
}

func (s *site) changeAccess(changes ...access.Change) {
	s.t.Helper()
	_, err := s.store.ChangeAccess(s.t.Context(), 0, changes...)
	require.NoError(s.t, err)
}

// find returns the first group of each match, unescaped.
func find(page, pattern string) (found []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(page, -1) {
		found = append(found, html.UnescapeString(match[1]))
	}
	return found
}

// rows returns one of the given parameters from the link of each row.
func rows(page string, params ...string) (values []string) {
	for _, link := range find(page, `<tr[^>]*><td.*?href="([^"]+)"`) {
		address, _ := url.Parse(link)
		if i := slices.IndexFunc(params, address.Query().Has); i >= 0 {
			values = append(values, address.Query().Get(params[i]))
		}
	}
	return values
}

// walk returns the rows of a page and of all that follow it in a direction, and the last address.
func (s *site) walk(address, rel string, params ...string) (all []string, last string) {
	s.t.Helper()
	for {
		page := s.get(http.StatusOK, address)
		if rel == "prev" {
			all = append(rows(page, params...), all...)
		} else {
			all = append(all, rows(page, params...)...)
		}
		next := find(page, `rel="`+rel+`" href="([^"]+)"`)
		if next == nil {
			return all, address
		}
		address = next[0]
	}
}

// all returns the rows of all pages of a list.
func (s *site) all(address string, params ...string) []string {
	s.t.Helper()
	all, _ := s.walk(address, "next", params...)
	return all
}
