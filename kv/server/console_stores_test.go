package server_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// newSiteOfTenant has more groups, and signs alice in. She has rights on those that don't begin with "hidden".
func newSiteOfTenant(t *testing.T) *site {
	s := newSite(t)
	for _, name := range []string{"zoo", "hidden-store", "shop", "inbox", "hidden-log", "shop-log"} {
		_, err := s.host.CreateGroup(t.Context(), model.NewGroup{Name: name, Log: strings.HasSuffix(name, "log")})
		require.NoError(t, err)
	}
	s.addUsers()
	s.grant(access.Rule{Rights: access.Read, Group: "zoo"}, access.Rule{Rights: access.Write, Group: "inbox"},
		access.Rule{Rights: access.Read, Group: "shop", From: []byte("a"), To: []byte("b")},
		access.Rule{Rights: access.Read, Group: "shop-log"})
	s.header.Set("Authorization", "Bearer alice-token")
	return s
}

// grant replaces alice's rules.
func (s *site) grant(rules ...access.Rule) {
	s.changeAccess(access.SetRole(access.Role{Name: "reader", Rules: rules}))
}

func TestAUserChoosesAmongTheStoresWithARight(t *testing.T) {
	s := newSiteOfTenant(t)
	menu := func(page string) []string { return find(page, `<option value="([^"]+)"`) }
	page := s.get(http.StatusOK, "/console/keys")
	require.Equal(t, []string{"inbox", "shop", "zoo"}, menu(page))
	require.Contains(t, page, `value="shop" selected`, "she may not read the inbox")
	require.Equal(t, []string{"shop-log"}, s.all("/console/logs", "group"))

	s.grant(access.Rule{Rights: access.Read, Group: "zoo"})
	require.Equal(t, []string{"zoo"}, menu(s.get(http.StatusForbidden, "/console/keys?group=shop")))
	s.grant()
	require.Contains(t, s.get(http.StatusForbidden, "/console/keys"), "no right on any store")

	s.header.Set("Authorization", "Bearer root-token")
	page = s.get(http.StatusOK, "/console/keys")
	require.Equal(t, []string{"hidden-store", "inbox", "kv", "shop", "zoo"}, menu(page))
	require.Contains(t, page, `value="kv" selected`)
}

func TestNoPageNamesAGroupWithoutARight(t *testing.T) {
	s := newSiteOfTenant(t)
	for _, page := range dataPages {
		require.NotContains(t, s.request("/console/"+page, nil).Body.String(), "hidden-", page)
	}
	for _, page := range []string{"/", "/?all", "/?part=main"} {
		s.header.Set("Authorization", "Bearer alice-token")
		require.Eventually(t, func() bool { // The first poll may be late.
			return strings.Contains(s.get(http.StatusOK, page), "shop-log")
		}, time.Minute, 20*time.Millisecond)
		require.NotContains(t, s.get(http.StatusOK, page), "hidden-", page)
		s.header.Set("Authorization", "Bearer root-token")
		require.Contains(t, s.get(http.StatusOK, page), "hidden-store", page)
	}
}

func TestAForbiddenGroupLooksLikeAMissingOne(t *testing.T) {
	s := newSiteOfTenant(t)
	varying := regexp.MustCompile(`nonce="\w+"|as of [-\d :]+`)
	answer := func(page, group string) string {
		name, query, _ := strings.Cut(page, "?")
		w := s.request("/console/"+name+"?group="+group+"&"+query, nil)
		html := strings.ReplaceAll(w.Body.String(), group, "NAME")
		return http.StatusText(w.Code) + varying.ReplaceAllString(html, "")
	}
	for _, page := range append([]string{"key", "table?name=t", "jobs?name=s&consumer=w", "log?from=x"}, dataPages...) {
		for _, group := range []string{"hidden-store", "hidden-log"} {
			require.Equal(t, answer(page, "missing"), answer(page, group), page)
		}
	}
}
