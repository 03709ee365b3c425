package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

// TestFailover: the page of a follower is open while the leader is killed and comes back.
func TestFailover(t *testing.T) {
	c := startCluster(t, 12)
	c.write()
	leads, other := c.leader()
	b := open(t, other.page(), true)
	run(b, chromedp.Evaluate[bool](`window.opened = true`))
	b.await(".verdict", "all 3 nodes are ready")
	b.await(`[data-node=`+leads.id+`]`, "ready")
	b.await(`[data-group=kv] .leads`, leads.id+" leads")
	b.shoot("before")

	leads.kill()
	b.await(".verdict", leads.id+" is unreachable")
	b.await(`[data-node=`+leads.id+`]`, "unreachable since")
	b.await(".problems", leads.id+": is unreachable", "start it again, with its directory", "Rejoin with an empty disk")
	b.await(`[data-group=kv] .leads`, " leads")
	require.NotContains(t, b.text(`[data-group=kv] .leads`), leads.id)
	b.shoot("during")

	c.start(leads)
	b.await(".verdict", "all 3 nodes are ready")
	b.await(`[data-node=`+leads.id+`]`, "ready", "up to date")
	b.shoot("after")

	require.Contains(t, b.text("#groups"), hostileName)
	require.True(t, run(b, chromedp.Evaluate[bool](`window.opened === true`)), "the page was updated in place")
	b.requireNoFaults()

	other.kill()
	b.await("#lost", "This node has not answered since")
	b.await("#nodes", leads.id)
}

// TestWithoutScripts: the page loads itself again.
func TestWithoutScripts(t *testing.T) {
	c := startCluster(t, 2)
	leads, other := c.leader()
	b := open(t, other.page(), false)
	b.await(".verdict", "all 3 nodes are ready")
	leads.kill()
	b.await(".verdict", leads.id+" is unreachable")
	b.await(`[data-group=kv] .leads`, " leads")
	b.shoot("without-scripts")

	for _, s := range c.servers {
		if s != other {
			s.kill()
		}
	}
	run(b, chromedp.Navigate(other.page()+"console/keys"))
	b.await("#stale:not([hidden])", "can't reach a majority")
	b.await(".empty", "This store is empty")
	b.requireNoFaults()
}
