package server_test

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type tagged struct{ Tag string }

// addTable writes the rows 0 to n-1, with an index on their tags, and returns their keys in the store.
func (s *site) addTable(name string, n int) (keys []string) {
	rows := table.New[int, tagged](name)
	table.Index(rows, "tag", func(r tagged) string { return r.Tag })
	require.NoError(s.t, table.Prepare(s.t.Context(), s.store, rows))
	require.NoError(s.t, kv.Update(s.t.Context(), s.store, func(tx *kv.Tx) error {
		for i := range n {
			rows.Put(tx, i, tagged{fmt.Sprint("<i>", i/120)})
		}
		return nil
	}))
	return numbered(name+"/row/%020d", n)
}

func TestEveryTableAndRowIsReachable(t *testing.T) {
	s := newSite(t)
	require.Contains(t, s.get(http.StatusOK, "/console/tables"), "No tables")
	keys := s.addTable("users", 130)
	s.put(numbered("other/%04d", 5000)...)
	s.put(numbered("t%03d/row/00000000000000000007", 110)...)
	require.Equal(t, append(numbered("t%03d", 110), "users"), s.all("/console/tables", "name"))

	require.Equal(t, keys, s.all("/console/table?name=users", "key"))
	require.Equal(t, keys[:120], s.all("/console/table?name=users&index=tag&q=<i>0", "key"))
	require.Equal(t, keys[7:8], s.all("/console/table?name=users&q=7", "key"))
	page := s.get(http.StatusOK, "/console/table?name=users&index=tag")
	require.Contains(t, page, `<span class="bytes">7</span></a>`)
	require.Contains(t, page, "{&#34;Tag&#34;:&#34;&lt;i&gt;0&#34;}")
	require.NotContains(t, page, "<i>")
	require.Contains(t, s.get(http.StatusOK, "/console/table?name=t000"), "Show them as int")
	require.Len(t, s.all("/console/table?name=t000&key-type=int&q=7", "key"), 1)

	s.apply(model.Put([]byte(keys[0]), []byte{0xc1}))
	require.Contains(t, s.get(http.StatusOK, "/console/table?name=users"), "invalid msgpack")
	s.get(http.StatusNotFound, "/console/table?name=nothing")
	s.get(http.StatusNotFound, "/console/table?name=users&index=nothing")
	require.NotContains(t, s.get(http.StatusBadRequest, "/console/table?name=users&q=<i>"), "<i>")
}

func TestTableRowsAreFilteredAndCounted(t *testing.T) {
	s := newSite(t)
	keys := s.addTable("users", 130)
	const users = "/console/table?name=users"
	require.Equal(t, keys[:120], s.all(users+"&where=Tag=<i>0", "key"))
	require.Equal(t, keys[120:], s.all(users+`&where=Tag="<i>1"+Tag=<i>1`, "key"))
	require.Empty(t, s.all(users+`&where=Tag="a+b"`, "key"))
	require.Contains(t, s.get(http.StatusOK, users+"&count=true"), "<b>130 rows</b>")
	page := s.get(http.StatusOK, users+"&count=true&where=Tag=<i>1")
	require.Contains(t, page, "<b>10 rows</b>")
	require.NotContains(t, page, "<i>")
	page = s.get(http.StatusBadRequest, users+"&where=<i>a=1")
	require.Regexp(t, `(?s)name="where" value="&lt;i&gt;a=1".*has no field`, page)
	require.NotContains(t, page, "<i>")

	// A page stops after its share of bytes, and the next one continues its count.
	large := []byte(`{"Tag":"x","Text":"` + strings.Repeat("x", 300<<10) + `"}`)
	for _, key := range numbered("large/row/%02d", 40) {
		s.apply(model.Put([]byte(key), large))
	}
	s.apply(model.Put([]byte("large/row/damaged"), []byte{0xc1}))
	page = s.get(http.StatusOK, "/console/table?name=large&count=true&where=Tag=x")
	require.Contains(t, page, "<b>At least 28 rows</b>")
	next := regexp.MustCompile(`rel="next" href="([^"]+)"`).FindStringSubmatch(page)[1]
	page = s.get(http.StatusOK, html.UnescapeString(next))
	require.Contains(t, page, "<b>40 rows</b>")
	require.Contains(t, page, "can't be decoded: 1.")
	page = s.get(http.StatusOK, "/console/table?name=large&where=<i>a=x")
	require.Contains(t, page, "none of the rows that were read has the field")
	require.Contains(t, page, "The later rows have not been searched yet")
	require.Equal(t, find(page, `rel="next" href="([^"]+)"`), find(page, `data-more="([^"]+)"`))
	require.NotContains(t, page, "<i>")
	require.NotContains(t, s.get(http.StatusOK, users), "data-more", "a full page waits for the viewer")

	// A field that an earlier page has seen is not reported as unknown.
	s.apply(model.Put([]byte("large/row/00"), []byte(`{"Rare":1}`)))
	_, last := s.walk("/console/table?name=large&where=Rare=2", "next")
	require.Contains(t, last, "after=")
	require.NotContains(t, s.get(http.StatusOK, last), `id="mistake"`)
}

func TestTablePagesObeyRights(t *testing.T) {
	s := newSite(t)
	keys := map[string][]string{}
	for _, name := range []string{"all", "entries", "one", "rows", "secret"} {
		keys[name] = s.addTable(name, 3)
	}
	s.addUsers("all/", "entries/catalog", "entries/index/", "one/catalog", keys["one"][1], "rows/row/")
	s.get(http.StatusUnauthorized, "/console/table?name=all")
	s.header.Set("Authorization", "Bearer alice-token")

	require.Equal(t, []string{"all", "entries", "one", "rows"}, s.all("/console/tables", "name"))
	require.Equal(t, keys["all"], s.all("/console/table?name=all&index=tag", "key"))
	require.Equal(t, keys["rows"], s.all("/console/table?name=rows", "key"))
	require.Equal(t, keys["one"][1:2], s.all("/console/table?name=one&q=1", "key"))
	for _, query := range []string{"secret", "entries", "entries&index=tag", "one", "one&q=2", "one&index=tag"} {
		s.get(http.StatusForbidden, "/console/table?name="+query)
		s.get(http.StatusForbidden, "/console/table?count=true&where=Tag=x&name="+query)
	}
}
