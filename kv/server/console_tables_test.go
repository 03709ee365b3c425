package server_test

import (
	"fmt"
	"net/http"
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
	}
}
