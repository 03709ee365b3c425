package backup

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has the part of "backup list" that shows the way back from a replacement.

// listJSON is the output of "backup list".
type listJSON struct {
	*archive.Catalog
	Earlier []earlierGroup `json:"earlier_groups,omitempty"`
}

// earlierGroup is a group whose name a later one has got.
type earlierGroup struct {
	// From is NAME@ID.
	From string `json:"from"`
	// Until is the end of its backups.
	Until  time.Time `json:"until"`
	GoBack string    `json:"go_back"`
}

func nameWithID(g archive.GroupRanges) string { return fmt.Sprintf("%s@%d", g.Name, g.ID) }

// earlierGroups returns the earlier groups of the owner's timeline. Only groups that were created at run time can be
// replaced, and their IDs rise.
func earlierGroups(call *cli.Call, catalog *archive.Catalog) (earlier []earlierGroup) {
	owner := catalog.Series[len(catalog.Series)-1].Timeline
	var groups []archive.GroupRanges
	latest := map[string]raft.GroupID{}
	for _, s := range catalog.Series {
		for _, g := range s.Groups {
			if s.Timeline == owner && g.Placement != nil {
				groups = append(groups, g)
				latest[g.Name] = max(latest[g.Name], g.ID)
			}
		}
	}
	for _, g := range groups {
		from := nameWithID(g)
		if g.ID == latest[g.Name] || slices.ContainsFunc(earlier, func(e earlierGroup) bool { return e.From == from }) {
			continue
		}
		earlier = append(earlier, earlierGroup{from, g.Ranges[len(g.Ranges)-1].Until, connect.GoBackLine(call, g.Name, from)})
	}
	return earlier
}

func printEarlierGroups(w io.Writer, earlier []earlierGroup) error {
	var b strings.Builder
	for _, g := range earlier {
		fmt.Fprintf(&b, "\n%s was replaced or dropped, and is archived until %s. To return to it, run:\n  %s\n",
			output.OrDash(g.From), describeInstant(g.Until, false), g.GoBack)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
