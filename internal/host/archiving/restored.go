package archiving

import (
	"fmt"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
)

// AwaitRestored keeps the node of a restored cluster unready until it has opened the groups that it is to load, so
// that a program finds them through Host.Store. It does not wait for groups that need an operator or more nodes.
func (l *Link) AwaitRestored(n *instance.Node) {
	groups := n.Loader
	var over atomic.Bool
	l.State.Loading.Store(new(func() string {
		if over.Load() {
			return ""
		}
		if groups.AwaitsPostponed() {
			why := "the cluster was restored, and has yet to record its placed groups"
			if id := groups.State().Unlisted(); id != "" {
				why += fmt.Sprintf("; start %s, or remove it if it is lost", id)
			}
			return why
		}
		s, left := groups.State(), 0
		for i := range s.Groups {
			if g := &s.Groups[i]; g.Resumes() && !g.Dropped && s.Places(g, n.ID()) && l.isYetToOpen(g) {
				left++
			}
		}
		if left > 0 {
			return fmt.Sprintf("the cluster was restored, and the node has yet to load %d groups from the archive", left)
		}
		// Groups that come later must not take a working node out of service.
		over.Store(len(s.Nodes) > 0 && !groups.MayLackGroups())
		return ""
	}))
}

func (l *Link) isYetToOpen(g *catalog.Group) bool {
	if g.Waits() {
		return g.Blocked() == nil
	}
	listed := l.Groups.Named(g.Name)
	return listed.Replica == nil && listed.Err == nil
}
