package server_test

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/secure"
)

var dataPages = []string{
	"keys", "key?key=secret", "key?key=secret&download=1", "changes", "streams", "stream?name=secret",
	"message?name=secret", "logs", "log?group=log", "entry?group=log&index=1", "leases", "lease?id=1",
	"locks", "backups", "consumers?name=secret", "tables",
}

func readRole(prefixes ...string) access.Change {
	role := access.Role{Name: "reader"}
	for _, p := range prefixes {
		role.Rules = append(role.Rules, access.Rule{Rights: access.Read | access.Lease, Group: "kv",
			From: []byte(p), To: model.PrefixEnd([]byte(p))})
	}
	return access.SetRole(role)
}

// addUsers adds root, and alice who may read some prefixes. The token of each is NAME-token.
func (s *site) addUsers(prefixes ...string) {
	s.changeAccess(readRole(prefixes...),
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetUser(access.User{Name: "alice", Roles: []string{"reader"}}),
		access.SetToken(access.Token{User: "root", Hash: access.HashToken("root-token")}),
		access.SetToken(access.Token{User: "alice", Hash: access.HashToken("alice-token")}))
}

// signIn returns the status, and keeps the cookie.
func (s *site) signIn(user, secret string) int {
	w := s.request("/console/signin", url.Values{"user": {user}, "secret": {secret}, "next": {"//other.test/"}})
	for _, cookie := range w.Result().Cookies() {
		require.True(s.t, cookie.HttpOnly)
		require.NotContains(s.t, cookie.Value, secret)
		require.Equal(s.t, "/console/keys", w.Header().Get("Location"))
		s.header.Set("Cookie", cookie.Name+"="+cookie.Value)
	}
	return w.Code
}

func TestDataPagesAreOffByDefault(t *testing.T) {
	s := newSite(t, func(_ *kv.HostOptions, p *server.PortOptions) { p.AdminAccess = server.AdminAccess{} })
	for _, page := range dataPages {
		require.Contains(t, s.get(http.StatusForbidden, "/console/"+page), "admin_access.data")
	}
	require.NotContains(t, s.request("/", nil).Body.String(), "/console/")
}

func TestOtherSitesGetNoData(t *testing.T) {
	s := newSite(t)
	for _, host := range []string{"localhost:7413", "[::1]:7413", "[::1]", "127.0.0.1"} {
		s.get(http.StatusOK, "http://"+host+"/console/keys")
	}
	s.header.Set("Authorization", "Bearer anything")
	for _, page := range dataPages {
		s.get(http.StatusForbidden, "http://rebound.test:7413/console/"+page)
	}
	s.header = http.Header{"Sec-Fetch-Site": {"same-site"}, "Sec-Fetch-Dest": {"script"}}
	s.get(http.StatusForbidden, "/console/keys")
	s.header.Set("Sec-Fetch-Dest", "document")
	header := s.request("/console/keys", nil).Header()
	require.Equal(t, "no-store", header.Get("Cache-Control"))
	require.Contains(t, header.Get("Content-Security-Policy"), "default-src 'none'")
	s.get(http.StatusOK, "/console/keys")

	s.addUsers()
	require.Equal(t, http.StatusForbidden, s.signIn("", "root-token"))
	s.header = http.Header{"Origin": {"http://other.test"}}
	require.Equal(t, http.StatusForbidden, s.signIn("", "root-token"))
	s.header = http.Header{"Authorization": {"Bearer root-token"}}
	s.get(http.StatusOK, "http://proxy.test/console/keys")
}

func TestTheConsoleIsNoWayAroundClientCertificates(t *testing.T) {
	s := newSite(t, func(o *kv.HostOptions, _ *server.PortOptions) { o.Node.TLS = nodeIdentity(t) })
	require.Contains(t, s.get(http.StatusUnauthorized, "https://127.0.0.1/console/keys"), "needs a client certificate")
	s.addUsers()
	require.Equal(t, http.StatusUnauthorized, s.signIn("root", "root-token"))
	s.header.Set("Authorization", "Bearer root-token")
	require.Contains(t, s.get(http.StatusUnauthorized, "https://127.0.0.1/console/keys"), "needs a client certificate")
	require.NotContains(t, s.get(http.StatusNotFound, "https://127.0.0.1/console/nothing"), ">root<")
}

func nodeIdentity(t *testing.T) *secure.Identity {
	authority, ca, err := secure.NewAuthority("ledgerkv", 2*time.Hour)
	require.NoError(t, err)
	pair, err := authority.Node("n1", []string{"127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	file := func(content []byte) string {
		name := t.TempDir() + "/pem"
		require.NoError(t, os.WriteFile(name, content, 0o600))
		return name
	}
	identity, err := secure.Load(secure.Options{CA: file(ca.Cert), Cert: file(pair.Cert), Key: file(pair.Key)})
	require.NoError(t, err)
	return identity
}

func TestATenantSeesOnlyItsData(t *testing.T) {
	s := newSite(t)
	s.put("a/1", "a/x/1", "b/mine/1", "b/secret", "secret", "z")
	s.apply(model.Append("a/s", nil), model.Append("b/secret", nil), model.Append("secret", nil), model.Append("z", nil))
	s.addUsers("a/", "a/x/", "b/mine/", "z")
	ownedBy := func(user string) context.Context {
		return session.WithGrant(t.Context(), session.Grant{Owner: session.Owner{User: user}})
	}
	require.NoError(t, s.store.GrantID(ownedBy("root"), 1, time.Hour))
	require.NoError(t, s.store.GrantID(ownedBy("alice"), 2, time.Hour))
	holder, err := coord.NewSession(t.Context(), s.store, coord.SessionOptions{TTL: time.Hour})
	require.NoError(t, err)
	defer holder.Close(t.Context())
	_, err = coord.NewMutex(holder, "secret-lock").Lock(t.Context())
	require.NoError(t, err)
	for _, page := range dataPages {
		require.Contains(t, s.get(http.StatusUnauthorized, "/console/"+page), "Sign in")
	}
	s.header.Set("Authorization", "Bearer root-token")
	for _, page := range dataPages {
		s.get(http.StatusOK, "/console/"+page)
	}
	require.Contains(t, s.get(http.StatusOK, "/console/locks"), "secret-lock")

	s.header.Set("Authorization", "Bearer alice-token")
	require.Contains(t, s.get(http.StatusOK, "/console/locks"), "No locks")
	require.Equal(t, []string{"a/", "b/", "z"}, s.all("/console/keys", "key", "prefix"))
	require.Equal(t, []string{"a/1", "a/x/1", "b/mine/1", "z"}, s.all("/console/keys?flat=true", "key"))
	require.Equal(t, []string{"b/mine/"}, s.all("/console/keys?prefix=b/&before=c", "key", "prefix"))
	require.NotContains(t, s.get(http.StatusOK, "/console/keys"), "7 keys")
	require.Equal(t, []string{"z", "b/mine/1", "a/x/1", "a/1"}, s.all("/console/changes", "key"))
	require.Equal(t, []string{"a/s", "z"}, s.all("/console/streams", "name"))
	require.Equal(t, []string{"2"}, s.all("/console/leases", "id"))
	for _, page := range append([]string{"keys?prefix=sec", "changes?prefix=sec", "streams?q=sec"}, dataPages...) {
		if strings.Contains(page, "?") || page == "backups" {
			s.get(http.StatusForbidden, "/console/"+page)
		}
	}

	poll := find(s.get(http.StatusOK, "/console/changes?prefix=a/"), `data-poll="([^"]+)"`)[0]
	s.changeAccess(readRole("z"))
	s.put("a/2")
	s.get(http.StatusForbidden, poll)
}

func TestSessions(t *testing.T) {
	s := newSite(t)
	s.addUsers("a/")
	password, err := server.Of(s.host).Internal().Service.HashPassword(t.Context(), "alice", "correct horse")
	require.NoError(t, err)
	s.changeAccess(access.SetToken(password))
	for _, wrong := range [][2]string{{"", ""}, {"", "unknown"}, {"root", "alice-token"}} {
		require.Equal(t, http.StatusUnauthorized, s.signIn(wrong[0], wrong[1]))
	}
	require.Equal(t, http.StatusSeeOther, s.signIn("alice", "correct horse"))
	s.get(http.StatusOK, "/console/keys")
	for _, page := range []string{"/", "/console/keys", "/console/nothing", "/console/backups"} {
		require.Regexp(t, "alice.*Sign out", s.request(page, nil).Body.String(), page)
	}
	s.request("/console/signout", url.Values{})
	s.get(http.StatusUnauthorized, "/console/keys") // with the old cookie

	var sessions []http.Header
	for _, token := range append([]string{"root-token"}, slices.Repeat([]string{"alice-token"}, 17)...) {
		s.header = http.Header{}
		require.Equal(t, http.StatusSeeOther, s.signIn("", token))
		sessions = append(sessions, s.header)
	}
	valid := func() (n int) {
		for _, s.header = range sessions {
			if s.request("/console/keys", nil).Code == http.StatusOK {
				n++
			}
		}
		return n
	}
	require.Equal(t, 1+16, valid())
	s.changeAccess(access.RemoveToken(access.HashToken("alice-token")))
	require.Equal(t, 1, valid())
}

func TestAProgramIdentifiesViewers(t *testing.T) {
	s := newSite(t, func(_ *kv.HostOptions, p *server.PortOptions) {
		p.AdminAccess.Data = server.AccessIdentity
		p.Identify = func(r *http.Request) (string, error) {
			if user := r.Header.Get("X-User"); user != "" {
				return user, nil
			}
			return "", errors.New("no single sign-on")
		}
	})
	s.put("a/1", "secret")
	require.Contains(t, s.get(http.StatusUnauthorized, "/console/keys"), "no single sign-on")
	s.header.Set("X-User", "alice")
	require.Equal(t, []string{"secret"}, s.all("/console/keys", "key"))
	s.addUsers("a/")
	require.Equal(t, []string{"a/1"}, s.all("/console/keys?flat=true", "key"))
	s.header.Set("X-User", "bob")
	s.get(http.StatusForbidden, "/console/keys")
}
