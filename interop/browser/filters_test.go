package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/table"
)

type purchase struct {
	Item      string
	Confirmed bool
	Placed    time.Time
}

func filters(c *console) {
	purchases := table.New[int, purchase]("purchases").On(c.db)
	placed := time.Date(2026, 1, 2, 15, 4, 5, 0, time.UTC)
	require.NoError(c.t, purchases.Put(c.t.Context(), 1, purchase{"pen", true, placed}))
	require.NoError(c.t, purchases.Put(c.t.Context(), 2, purchase{"ink", false, placed.AddDate(0, 0, 1)}))
	c.visit("table?name=purchases")
	for _, typed := range []string{"Item==pen", "Item='pen'", "Item = pen and Confirmed=True", "Placed=2026-01-02"} {
		c.fill("where", typed)
		c.follow("button", "Count")
		require.Equal(c.t, "1 row", c.text("#count"), typed)
	}
	for typed, message := range map[string]string{
		"Itme=pen": `it has ["Confirmed" "Item" "Placed"]`, "Confirmed=yes": "expected true or false",
		`Item!="<img src=x>"`: `unknown operator "!="`, "Item=PEN": `but one has "pen"`,
	} {
		c.fill("where", typed)
		c.follow("button", "Show")
		c.await("#mistake", message)
		require.Equal(c.t, typed, run(c.tab, chromedp.Evaluate[string](`document.querySelector("[name=where]").value`)))
	}
	c.requireFitsAPhone()
	c.shoot("filter")
	c.forgiveStatus(http.StatusBadRequest)
}

// longSearches has a table that takes three requests to read. The first and the last find a rare row.
func longSearches(c *console) {
	ballast := strings.Repeat("x", 3<<20) // It counts as read, and is too large to be decoded.
	rare, other := `{"Rare":true}`, `{"Rare":false}`
	first := `{"Rare":true,"Name":"pen"}`
	for i, row := range []string{first, ballast, ballast, ballast, other, ballast, ballast, ballast, rare} {
		c.apply(put(fmt.Sprint("large/row/", i), row))
	}
	c.visit("table?name=large&q=0")
	c.fill("q", "")
	c.fill("where", "Rare=true")
	c.follow("button", "Count")
	c.await("#count", "2 rows")
	require.Equal(c.t, "2 rows", c.text("#count"))
	c.await(".note", "can't be decoded: 6.")

	c.follow("button", "Show")
	c.await("#rows a", "0 8")
	require.Empty(c.t, c.text("#searching:not([hidden]), [rel=next], .empty"))

	c.fill("where", "Name=PEN")
	c.follow("button", "Count")
	c.await(".note", "can't be decoded: 6.")
	c.await("#mistake", `but one has "pen"`) // Only the first request has seen that row.

	// Behind this proxy, a count never gets its second answer, and a search gets an error instead.
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.node.admin})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case !query.Has("after"):
			node.ServeHTTP(w, r)
		case query.Has("count"):
			<-r.Context().Done()
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer proxy.Close()
	run(c.tab, chromedp.Navigate(proxy.URL+"/console/table?name=large&count=true"))
	c.await("#count", "At least 4 rows")
	c.click("#searching button", "Stop")
	c.await("#searching", "Stopped.")
	c.await("[rel=next]", "Next")

	run(c.tab, chromedp.Navigate(proxy.URL+"/console/table?name=large&where=Rare=true"))
	c.await("#searching", "status 503")
	c.await("#rows a", "0")
	c.forgiveStatus(http.StatusServiceUnavailable)
}
