package browser

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// console is a single node with its data pages enabled, and a browser.
type console struct {
	*tab
	node *server
	db   *client.Client
}

const rootToken = "root-token"

func startConsole(t *testing.T, flags ...string) *console {
	t.Helper()
	c := startNodes(t, 1, 3, append(flags, "--engine", "btree")...)
	node, _ := c.leader()
	return &console{open(t, node.page(), true), node, connect(t, node, "")}
}

func connect(t *testing.T, node *server, token string) *client.Client {
	db, err := client.Open(client.Options{Endpoints: []string{node.client}, Token: token})
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func (c *console) visit(page string) {
	c.t.Helper()
	run(c.tab, chromedp.Navigate(c.node.page()+"console/"+page))
}

func (c *console) apply(ops ...model.Op) {
	c.t.Helper()
	_, err := c.db.Txn(c.t.Context(), model.Txn{Success: ops})
	require.NoError(c.t, err)
}

func put(key, value string) model.Op { return model.Put([]byte(key), []byte(value)) }

// follow clicks the first element of a selector that contains a text, and waits for the next page.
func (b *tab) follow(selector, text string) {
	b.t.Helper()
	b.click(selector, text)
	require.Eventually(b.t, func() bool {
		loaded, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool](`!window.clicked && document.readyState === "complete"`))
		return err == nil && loaded
	}, patience, 20*time.Millisecond)
}

func (b *tab) click(selector, text string) {
	b.t.Helper()
	args, _ := json.Marshal([]string{selector, text})
	run(b, chromedp.Evaluate[bool](fmt.Sprintf(`((selector, text) => {
		[...document.querySelectorAll(selector)].find(e => e.textContent.includes(text)).click();
		return window.clicked = true;
	})(...%s)`, args)))
}

func (b *tab) fill(name, value string) {
	b.t.Helper()
	quoted, _ := json.Marshal(value)
	run(b, chromedp.Evaluate[string](fmt.Sprintf(`document.querySelector("[name=%s]").value = %s`, name, quoted)))
}

// TestConsole runs its parts in order on one node and in one browser, which are slow to start.
func TestConsole(t *testing.T) {
	c := startConsole(t, "--archive", t.TempDir(), "--archive-interval", "200ms")
	for _, part := range []struct {
		name string
		run  func(*console)
	}{
		{"browsing", browsing}, {"hostile data", hostileData}, {"live pages", livePages},
		{"locks and backups", locksAndBackups}, {"rights", rights},
	} {
		t.Log(part.name)
		part.run(c)
	}
}

func browsing(c *console) {
	c.follow("#top a", "Keys")
	c.await(".empty", "This store is empty")
	c.shoot("empty")
	for i := range 3 {
		c.apply(put("config/billing", fmt.Sprintf(`{"currency":"EUR","retries":%d,"regions":["eu","us"],"debug":false}`, i)))
	}
	c.apply(put("config/packed", "\x82\xa4name\xa3Ada\xa3age\x24"), put("config/flags/beta", "on"))
	c.follow("#top a", "Keys")
	c.follow("#keys a", "config/")
	c.await("#keys", "flags/ 1 key", `{"name":"Ada","age":36}`)
	c.follow("#keys a", "billing")
	c.await("#value", `"retries": 2`)
	c.shoot("key")
	c.follow("#history a", "version 1")
	c.await("#value", `"retries": 0`)
	c.follow(".tabs a", "Hex")
	c.await("#value", "00000000 7b 22 63 75")
	c.shoot("hex")
	c.requireNoFaults()
}

const markup = `"'><img src=x onerror="window.injected=1"><script>window.injected=1</script></pre></table></body>`

func hostileData(c *console) {
	keys := []string{markup, "javascript:window.injected=1", "\xff\xfe\x80", "\x00\x1b[31m\r\n", "safe\u202etxt.exe",
		" ", "%2e%2e&a=b#c+d", "{{.}}", "z" + strings.Repeat("\u0301", 60),
		strings.Repeat("\xff", kvlimit.MaxKeyBytes-8)}
	values := []string{markup, `{"` + "\u202e" + `</span><img src=x>":1}`, "\x81\xa3<b>\xa3<b>", "\xff\x00<script>",
		strings.Repeat("\x91", 1<<20) + "\x01", strings.Repeat("<", kvlimit.MaxValueBytes)}
	for i, key := range keys {
		c.apply(put("hostile/"+key, values[i%len(values)]))
	}
	inert := func() {
		c.t.Helper()
		require.True(c.t, run(c.tab, chromedp.Evaluate[bool](`!window.injected &&
			!document.querySelector("main img, main script") && !!document.querySelector("main > footer") &&
			!/[\u202e\u001b\ufffd]/.test(document.body.textContent) &&
			document.documentElement.scrollWidth <= innerWidth`)), c.text("h1"))
	}
	c.visit("keys?prefix=hostile/&flat=true")
	c.await("#keys", `safe\u202etxt.exe`, `\xff\xfe\x80`, `<img src=x`)
	inert()
	c.shoot("hostile")
	var reached [][]byte
	for _, link := range run(c.tab, chromedp.Evaluate[[]string](`[...document.querySelectorAll("#keys a")].map(a => a.href)`)) {
		run(c.tab, chromedp.Navigate(link))
		require.NotEmpty(c.t, c.text("#value"))
		inert()
		address, err := url.Parse(link)
		require.NoError(c.t, err)
		reached = append(reached, bytes.TrimPrefix([]byte(address.Query().Get("key")), []byte("hostile/")))
	}
	require.Len(c.t, reached, len(keys))
	for _, key := range keys {
		require.Contains(c.t, reached, []byte(key))
	}
	c.shoot("hostile-key")

	c.visit("keys")
	c.fill("q", `"hostile/\xff\xfe"`)
	c.follow("button", "Show")
	c.await("#summary", "1 key")

	c.visit("changes?prefix=hostile/")
	c.apply(put("hostile/live"+markup, markup))
	c.await("#feed", "live"+markup[:20])
	inert()

	message := model.Message{Key: []byte(markup), Headers: []model.Header{{Name: markup, Value: "\u202e"}}, Body: []byte(markup)}
	c.apply(model.AppendMessage("<img>", message))
	c.follow("#top a", "Streams")
	c.follow("#streams a", "<img>")
	inert()
	c.follow("#feed td a", "0")
	c.await("#value", markup)
	inert()
	c.follow("#top a", "Logs")
	c.follow("#logs a", hostileName)
	c.await("h1", hostileName)
	inert()
	c.requireNoFaults()
}

func livePages(c *console) {
	c.visit("changes?prefix=orders/")
	c.await(".empty", "No recent changes")
	c.apply(put("orders/1", `{"total":17}`), put("other", "x"), model.Append("orders", []byte("first")))
	c.await("#feed", `put orders/1 {"total":17}`)
	c.click("#pause", "Pause")
	c.await("#state", "Paused")
	c.apply(model.Delete([]byte("orders/1")))
	c.click("#pause", "Resume")
	c.await("#feed", "delete orders/1", "put orders/1")
	require.NotContains(c.t, c.text("#feed"), "other")
	c.shoot("changes")

	c.visit("stream?name=orders")
	var burst []model.Op
	for i := range 80 {
		burst = append(burst, model.Append("orders", fmt.Appendf(nil, `{"order":%d}`, i)))
	}
	c.apply(burst...)
	c.await("#feed", `{"order":79}`, "Too many to show live", "first")
	c.shoot("stream")
	c.follow(".gap a", "")
	c.await("#feed", `{"order":29}`, `{"order":0}`)

	c.visit("log?group=orders-01")
	_, err := c.db.Log("orders-01").Append(c.t.Context(), []byte("appended while watching"))
	require.NoError(c.t, err)
	c.await("#feed", "appended while watching")
	c.shoot("log")
	c.requireNoFaults()
}

func locksAndBackups(c *console) {
	var sessions [2]*coord.Session
	for i := range sessions {
		s, err := coord.NewSession(c.t.Context(), c.db, coord.SessionOptions{TTL: time.Hour})
		require.NoError(c.t, err)
		sessions[i] = s
	}
	const name = "jobs/<img src=x>"
	_, err := coord.NewMutex(sessions[0], name).Lock(c.t.Context())
	require.NoError(c.t, err)
	waited := make(chan error, 1)
	go func() {
		_, err := coord.NewMutex(sessions[1], name).Lock(c.t.Context())
		waited <- err
	}()
	c.reloadUntil("locks", "#locks", "waiting")
	c.await("#locks", name, "holder")
	c.requireFitsAPhone()
	c.shoot("locks")
	c.follow("#locks a", fmt.Sprint(sessions[0].ID()))
	c.await("#keys", name)
	c.await("h1", "Leases in kv")
	c.requireFitsAPhone()
	c.follow("h1 a", "Leases")
	c.await("#leases", fmt.Sprint(sessions[1].ID()))
	c.shoot("leases")
	require.NoError(c.t, sessions[0].Close(c.t.Context()))
	require.NoError(c.t, <-waited)
	require.NoError(c.t, sessions[1].Close(c.t.Context()))

	c.reloadUntil("backups", "#backups", "kv store")
	c.requireFitsAPhone()
	c.shoot("backups")
	c.requireNoFaults()
}

func (c *console) reloadUntil(page, selector, text string) {
	c.t.Helper()
	for start := time.Now(); !strings.Contains(c.text(selector), text); c.visit(page) {
		require.Less(c.t, time.Since(start), patience, c.text("main"))
	}
}

func rights(c *console) {
	role := func(prefix string) access.Change {
		rule := access.Rule{Rights: access.Read, From: []byte(prefix), To: model.PrefixEnd([]byte(prefix))}
		return access.SetRole(access.Role{Name: "reader", Rules: []access.Rule{rule}})
	}
	change := func(changes ...access.Change) {
		_, err := c.db.ChangeAccess(c.t.Context(), 0, changes...)
		require.NoError(c.t, err)
	}
	c.visit("changes")
	change(role("config/"), access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetUser(access.User{Name: "alice", Roles: []string{"reader"}}),
		access.SetToken(access.Token{User: "root", Hash: access.HashToken(rootToken)}),
		access.SetToken(access.Token{User: "alice", Hash: access.HashToken("alice-token")}))
	c.db = connect(c.t, c.node, rootToken)
	c.await("h1", "Sign in") // the first user ends the anonymous live view

	signIn := func(token string) {
		c.fill("secret", token)
		c.follow("button", "Sign in")
	}
	c.visit("keys")
	signIn("wrong")
	c.await(".note", "not valid")
	c.shoot("signin")
	signIn("alice-token")
	c.await("#top", "alice")
	c.await("#summary", "3 keys")
	require.NotContains(c.t, c.text("main"), "hostile")
	require.Empty(c.t, run(c.tab, chromedp.Evaluate[string](`document.cookie`)))
	c.visit("key?key=other")
	c.await(".empty", "Permission denied")
	c.shoot("denied")
	for _, page := range []string{"nothing", "tables", "../"} { // The last is the cluster page.
		c.visit(page)
		c.await("#top", "alice Sign out")
	}
	c.follow("button", "Sign out")
	signIn("alice-token")

	// The search for older changes has a time limit, but a feed always shows the newest revision.
	c.apply(put("config/billing", `{"currency":"USD"}`))
	c.visit("changes?prefix=config/")
	c.await("#feed", "config/billing")
	change(role("orders/"))
	c.await(".empty", "Permission denied")
	require.NotContains(c.t, c.text("body"), "billing")

	c.apply(put("orders/1", `{"total":18}`))
	c.visit("changes?prefix=orders/")
	c.await("#feed", "orders/1")
	change(access.RemoveToken(access.HashToken("alice-token")))
	c.await("h1", "Sign in")
	require.NotContains(c.t, c.text("body"), "total")
}
