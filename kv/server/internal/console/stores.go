package console

import (
	"cmp"
	"net/url"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// maxStoreLinks is how many stores on other nodes a page links to. Its menu has all of them.
const maxStoreLinks = 20

// Group is a group of the cluster.
type Group struct {
	Name string
	Log  bool
	// Elsewhere names the nodes of a group that is not on this node. Those that this node reaches come first.
	Elsewhere []string
}

// namedLink is a link to a store or to a node's console.
type namedLink struct{ Name, Address string }

// groups returns the logs or the stores on which the viewer has a right, sorted by name.
func (v *visit) groups(logs bool) []Group {
	sight := v.c.Service.Sight(v.caller.Who)
	groups := slices.DeleteFunc(v.c.Groups(), func(g Group) bool { return g.Log != logs || !sight.Names(g.Name) })
	slices.SortFunc(groups, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	return groups
}

// chooseStore sets the group of a page about a store: the one in the query, or else the viewer's first.
func (v *visit) chooseStore() {
	v.Stores = v.groups(false)
	v.Group = v.query.Get("group")
	switch {
	case v.Group != "":
		// The navigation must lead away from a store that the viewer can't open.
		if slices.ContainsFunc(v.Stores, func(g Group) bool { return g.Name == v.Group }) {
			v.Store = v.Group
		}
	case len(v.Stores) > 0:
		v.Group = v.firstStore()
	case v.c.Service.Sight(v.caller.Who).Names(""):
		v.invalid = errNotFound("this node knows no key-value store")
	default:
		v.invalid = rights.Denied("you have no right on any store")
	}
	v.linkToOtherNodes()
}

// firstStore returns the store on which the console begins. REQUIRES: there are Stores.
func (v *visit) firstStore() string {
	mayRead, main := v.c.Service.Has(v.caller.Who, access.Read), v.c.Service.Users().Name
	rank := func(g Group) int {
		switch {
		case !mayRead(g.Name):
			return 3
		case g.Elsewhere != nil:
			return 2
		case g.Name != main:
			return 1
		}
		return 0
	}
	return slices.MinFunc(v.Stores, func(a, b Group) int { return cmp.Compare(rank(a), rank(b)) }).Name
}

// linkToOtherNodes sets Elsewhere.
func (v *visit) linkToOtherNodes() {
	for _, g := range v.Stores {
		if g.Elsewhere == nil {
			continue
		}
		if len(v.Elsewhere) == maxStoreLinks {
			v.MoreElsewhere++
			continue
		}
		address := v.pathIn(g.Name) // That page names the nodes.
		if links := v.consolesOf(g); len(links) > 0 {
			address = links[0].Address
		}
		v.Elsewhere = append(v.Elsewhere, namedLink{g.Name, address})
	}
}

// pathIn returns the path of this section's first page for a group.
func (v *visit) pathIn(group string) string {
	page := v.Section
	if page == "logs" {
		page = "log"
	}
	return link(page, url.Values{"group": {group}}, nil)
}

// consolesOf links to a group on those of its nodes whose admin address is known.
func (v *visit) consolesOf(g Group) (links []namedLink) {
	if v.admins == nil {
		v.admins = v.c.Admins(v.ctx)
	}
	for _, name := range g.Elsewhere {
		if admin := v.admins[name]; admin != "" {
			links = append(links, namedLink{name, "//" + admin + v.pathIn(g.Name)}) // the same scheme as this page
		}
	}
	return links
}

// HasChoice reports whether the viewer has a store besides that of the page.
func (v *visit) HasChoice() bool {
	return slices.ContainsFunc(v.Stores, func(g Group) bool { return g.Name != v.Group })
}
