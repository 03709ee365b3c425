package browser

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// TestViews runs its parts in order on one node and in one browser, which are slow to start.
func TestViews(t *testing.T) {
	c := startConsole(t)
	for _, part := range []struct {
		name string
		run  func(*console)
	}{
		{"paused changes", pausedChanges}, {"values and history", valuesAndHistory}, {"tables", tablesOnAPhone},
		{"messages and leases", messagesAndLeasesOnAPhone}, {"jobs", jobsOnAPhone},
		{"dead jobs", deadJobs}, {"dead messages", deadMessages}, {"filters", filters}, {"long searches", longSearches},
		{"every page", everyPage}, {"missing things", missingThings},
	} {
		t.Log(part.name)
		part.run(c)
		c.requireNoFaults()
	}
}

// whilePaused calls change while a live page is paused, and has no request in flight.
func (c *console) whilePaused(change func()) {
	c.t.Helper()
	c.click("#pause", "Pause")
	require.Eventually(c.t, func() bool { return !run(c.tab, chromedp.Evaluate[bool](`busy`)) }, patience, 20*time.Millisecond)
	change()
	c.click("#pause", "Resume")
}

// createShop creates the store "shop", and returns a console that writes to it.
func (c *console) createShop() *console {
	_, err := c.db.CreateGroup(c.t.Context(), client.NewGroup{Name: "shop"})
	require.NoError(c.t, err)
	db, err := client.Open(client.Options{Endpoints: []string{c.node.client}, Group: "shop"})
	require.NoError(c.t, err)
	c.t.Cleanup(func() { db.Close() })
	return &console{c.tab, c.node, db}
}

func pausedChanges(c *console) {
	shop := c.createShop()
	shop.apply(put("former/1", "seen"))
	c.visit("changes?group=shop")
	c.whilePaused(func() {
		for i := 2; i <= 5; i++ {
			shop.apply(put(fmt.Sprint("former/", i), "x"))
		}
		require.NoError(c.t, shop.db.Compact(c.t.Context(), 4))
	})
	c.await("#feed", "former/5")
	require.Regexp(c.t, "former/5 .* revisions 2 to 4 were compacted .* former/1", c.text("#feed"))
	c.shoot("compacted")

	c.whilePaused(func() {
		require.NoError(c.t, c.db.DropGroup(c.t.Context(), "shop"))
		shop = c.createShop()
		for i := range 8 {
			shop.apply(put(fmt.Sprint("latter/", i), "x"))
		}
	})
	c.await("#feed", "shop was dropped and created again", "latter/0", "latter/7")
	require.NotContains(c.t, c.text("#feed"), "former")
	c.shoot("replaced")
}

func valuesAndHistory(c *console) {
	c.apply(put("v/packed", "\x80"), put("v/text", "{}"), put("v/forged", `<span class="decoded">x</span>`))
	c.visit("keys?prefix=v/")
	c.await("#keys", "packed MessagePack {}", "text {}")
	require.Equal(c.t, "MessagePack", c.text(".decoded"))
	c.shoot("decoded")

	c.apply(model.Delete([]byte("v/text")))
	c.apply(put("v/text", "again"))
	c.visit("key?key=v/text")
	c.await("#origin", "The history ends at a delete")
	c.shoot("history")
	c.follow("#origin a", "earlier versions")
	c.await("#value", "{}")
	c.await("#deleted", "deleted after this revision")
}

// requireOnAPhone checks that a phone shows all of a text in a table without scrolling, and before the text later.
func (b *tab) requireOnAPhone(text, later string) {
	b.t.Helper()
	tell(b, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
		Width: 360, Height: 740, DeviceScaleFactor: 1,
	})
	fault := run(b, chromedp.Evaluate[string](fmt.Sprintf(`((text, later) => {
		const box = text => {
			const nodes = document.createTreeWalker(document.querySelector("main table"), NodeFilter.SHOW_TEXT);
			while (nodes.nextNode() && !nodes.currentNode.data.includes(text));
			const range = new Range();
			range.selectNode(nodes.currentNode);
			return nodes.currentNode.data.includes(text) ? range.getBoundingClientRect() : new DOMRect();
		};
		const a = box(text), b = box(later);
		if (!a.width || !b.width) return "it is not shown";
		if (a.right > innerWidth || a.bottom > innerHeight) return "it is off the screen";
		if (document.documentElement.scrollWidth > innerWidth) return "the page is too wide";
		if (document.querySelector("main img, main script")) return "text has become markup";
		return a.bottom <= b.top + 2 || (a.top < b.bottom && a.right <= b.left) ? "" : "it is not first";
	})(%q, %q)`, text, later)))
	require.Empty(b.t, fault, text)
}

type customer struct{ City, Note string }

func tablesOnAPhone(c *console) {
	customers := table.New[int, customer]("customers")
	table.Index(customers, "city", func(x customer) string { return x.City })
	require.NoError(c.t, table.Prepare(c.t.Context(), c.db, customers))
	require.NoError(c.t, txn.Update(c.t.Context(), c.db, func(tx *txn.Tx) error {
		customers.Put(tx, 1, customer{"Oslo", "<img src=x> pays late"})
		customers.Put(tx, 2, customer{"Lima", "new"})
		return nil
	}))
	c.visit("tables")
	c.follow("#tables a", "customers")
	c.await("#rows", `1 MessagePack {"City":"Oslo"`, "Lima")
	c.requireOnAPhone("<img src=x> pays late", "Lima")
	c.shoot("table")
	c.follow("h1 a", "Tables")
	c.follow("#tables a", "city")
	c.fill("q", "Lima")
	c.follow("button", "Show")
	c.await("#rows", "Lima")
	require.NotContains(c.t, c.text("#rows"), "Oslo")
}

func messagesAndLeasesOnAPhone(c *console) {
	const body = `{"order":17,"customer":"<img src=x>","items":["tea","cups","a kettle"]}`
	c.apply(model.Append("orders", []byte(body)))
	c.visit("stream?name=orders")
	c.requireOnAPhone(body, " B")
	c.shoot("messages")

	require.NoError(c.t, c.db.GrantID(c.t.Context(), 8765432109876543210, 7*time.Hour))
	c.visit("leases")
	c.requireOnAPhone("7 h", "8765432109876543210")
	c.shoot("lease-list")
}

func jobsOnAPhone(c *console) {
	failure := "<img src=x> " + strings.Repeat("the mail server is down; ", 4)
	ctx, stop := context.WithCancel(c.t.Context())
	ended := make(chan error, 1)
	go func() {
		opts := stream.WorkOptions{Backoff: func(int) time.Duration { return time.Hour }}
		ended <- stream.New[[]byte]("orders").Work(ctx, c.db, "mailer", opts, func(context.Context, stream.Job[[]byte]) error {
			return errors.New(failure)
		})
	}()
	defer func() {
		stop()
		<-ended
	}()
	c.apply(put("@consumers/orders@billing/offset", `{"offset":0,"error":"<img src=x> the invoice has no address"}`))
	c.reloadUntil("consumers?name=orders", "#consumers", "mailer")
	c.requireOnAPhone("the invoice has no address", "1")
	c.shoot("consumers")
	c.follow("#consumers a", "mailer")
	c.reloadUntil("jobs?name=orders&consumer=mailer", "#jobs", "retrying")
	c.requireOnAPhone("the mail server is down", "retrying")
	c.requireOnAPhone(`"order":17`, "retrying")
	c.shoot("jobs")
	c.follow(".tools a", "waiting")
	c.await(".empty", "No job is waiting")
}
