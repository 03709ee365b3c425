package console

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
)

// explainAbsence sends the page for a store or log that is not on this node.
func (v *visit) explainAbsence(w http.ResponseWriter) {
	kind := "store"
	if v.Section == "logs" {
		kind = "log"
	}
	err := v.c.Locate(v.ctx, v.Group) // It may be too new for this node to know.
	groups := v.c.Groups()
	i := slices.IndexFunc(groups, func(g Group) bool { return g.Name == v.Group && g.Elsewhere != nil })
	switch {
	case i >= 0:
		v.Consoles = v.consolesOf(groups[i])
		nodes := strings.Join(slices.Sorted(slices.Values(groups[i].Elsewhere)), ", ")
		v.problem(w, http.StatusMisdirectedRequest, "On other nodes", fmt.Sprintf(
			"The group %q is on %s. Open the console of one of those nodes.", v.Group, nodes))
	case errcode.Of(err) == rpc.CodeNotFound:
		v.problem(w, http.StatusNotFound, "Not found", fmt.Sprintf(
			"The cluster has no %s named %.256q. It was dropped, or never existed.", kind, v.Group))
	default:
		status, title := statusOf(rpc.CodeUnavailable)
		v.problem(w, status, title, fmt.Sprintf("This node can't find the %s %.256q now: %v", kind, v.Group, err))
	}
}
