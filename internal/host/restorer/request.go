package restorer

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// request is a model.GroupRestore whose From is a plain name.
type request struct {
	model.GroupRestore
	// fromID is the archived group, or 0 if the name and the time are to select it.
	fromID node.GroupID
	// failed is the group that this call has put in the place of fromID, and that does not serve, or 0.
	failed node.GroupID
}

func parseRequest(asked model.GroupRestore) (request, error) {
	r := request{GroupRestore: asked}
	name, digits, hasID := strings.Cut(cmp.Or(r.From, r.Name), "@")
	r.From = name
	if !hasID {
		return r, nil
	}
	id, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || id == 0 || name == "" {
		return r, refusal("from", nil, "expected a group's name, or NAME@ID with its ID, found %.100q", asked.From)
	}
	r.fromID = node.GroupID(id)
	return r, nil
}

// nameWithID returns the form of GroupRestore.From that selects one group.
func nameWithID(name string, id node.GroupID) string { return fmt.Sprintf("%s@%d", name, uint64(id)) }
