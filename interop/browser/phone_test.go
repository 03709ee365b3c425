package browser

import (
	"net/http"
	"strings"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
)

// phoneFaults returns the cells that are hidden, and the words that are broken or off the screen. A word of more than
// 24 characters may have to break, and so may stored text that has no spaces.
const phoneFaults = `(() => {
	const faults = [];
	for (const cell of document.querySelectorAll("table:not([hidden]) td:not(.plot)")) {
		if (cell.textContent.trim() && !cell.checkVisibility()) faults.push("hidden: " + cell.textContent);
	}
	const nodes = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
	for (let node; node = nodes.nextNode();) {
		if (!node.parentElement.checkVisibility() || node.parentElement.closest("select, pre")) continue;
		for (const {0: word, index} of node.data.matchAll(/(?<=^|[\s-])[\w,.:]{1,24}(?=$|[\s-])/g)) {
			const range = new Range();
			range.setStart(node, index);
			range.setEnd(node, index + word.length);
			const boxes = [...range.getClientRects()].filter(box => box.width > 0);
			const cell = node.parentElement.closest("td")?.getBoundingClientRect();
			if (boxes.some(box => box.top >= boxes[0].bottom - 2)) faults.push("broken: " + word);
			if (boxes.some(box => box.right > Math.min(innerWidth, cell?.right ?? Infinity) + 1)) faults.push("cut: " + word);
		}
	}
	if (document.documentElement.scrollWidth > innerWidth) faults.push("the page is too wide");
	return faults;
})()`

// requireFitsAPhone checks that a phone shows all of the page, with whole words and without scrolling sideways.
func (b *tab) requireFitsAPhone() {
	b.t.Helper()
	tell(b, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
		Width: 360, Height: 740, DeviceScaleFactor: 1,
	})
	assert.Empty(b.t, run(b, chromedp.Evaluate[[]string](phoneFaults)), b.text("h1"))
	tell(b, emulation.ClearDeviceMetricsOverride, cdp.Empty{})
}

// everyPage visits the pages that the earlier parts of TestViews have filled. TestConsole has the locks and backups.
func everyPage(c *console) {
	for _, page := range []string{
		"keys", "keys?prefix=v/", "key?key=v/text", "changes?prefix=v/", "tables", "table?name=customers", "streams",
		"stream?name=orders", "message?name=failed", "consumers?name=invoices", "jobs?name=orders&consumer=mailer",
		"leases", "lease?id=8765432109876543210", "locks",
	} {
		c.visit(page)
		assert.Contains(c.t, c.text("h1"), " in kv", page)
		c.requireFitsAPhone()
		c.shoot("page-" + strings.NewReplacer("?", "-", "/", "", "&", "-").Replace(page))
	}
	for _, page := range []string{"logs", "log?group=orders-01", "entry?group=orders-01&index=1", "../", "../?all"} {
		c.visit(page)
		c.requireFitsAPhone()
	}
	c.visit("logs")
	c.shoot("logs")
}

func missingThings(c *console) {
	for _, page := range []string{
		"stream?name=typo", "consumers?name=typo", "jobs?name=typo&consumer=w", "table?name=typo", "lease?id=404",
	} {
		c.visit(page)
		assert.Contains(c.t, c.text(".empty"), "Not found in kv", page)
		c.t.Log(c.text(".empty"))
	}
	c.forgiveStatus(http.StatusNotFound)
}
