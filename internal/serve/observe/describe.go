package observe

import (
	"fmt"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maxDescribed is how many changes of members one line lists.
const maxDescribed = 32

// DescribeMembers returns changes of members for a log, as in "remove n3, forced". They need not be valid.
func DescribeMembers(changes []raft.MemberChange) string {
	var lines []string
	for _, c := range changes[:min(len(changes), maxDescribed)] {
		line := c.Kind.String() + " " + word(string(c.ID))
		if c.Address != "" {
			line += " at " + word(c.Address)
		}
		if c.Priority != 0 || c.Kind == raft.SetPriority {
			line += fmt.Sprintf(", priority %d", c.Priority)
		}
		if c.Promote {
			line += ", to be promoted"
		}
		if c.Replaces != raft.None {
			line += ", replacing " + word(string(c.Replaces))
		}
		if c.Force {
			line += ", forced"
		}
		lines = append(lines, line)
	}
	if more := len(changes) - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(lines, "; ")
}

// DescribeGroup returns a new group for a log, as in "store orders, 3 replicas". It need not be valid.
func DescribeGroup(g model.NewGroup) string {
	line := "store " + word(g.Name)
	if g.Log {
		line = "log " + word(g.Name)
	}
	if g.Replicas != 0 {
		line += fmt.Sprintf(", %d replicas", g.Replicas)
	}
	if len(g.Nodes) > 0 {
		line += ", on " + truncate(text.Names(g.Nodes))
	}
	if g.KeepBytes != 0 {
		line += fmt.Sprintf(", keep_bytes %d", g.KeepBytes)
	}
	if g.KeepFor != 0 {
		line += fmt.Sprintf(", keep_for %v", g.KeepFor)
	}
	if g.KeepHistory != 0 {
		line += fmt.Sprintf(", keep_history %v", g.KeepHistory)
	}
	if g.HistoryBytes != 0 {
		line += fmt.Sprintf(", history_bytes %d", g.HistoryBytes)
	}
	return line
}

func word(name string) string { return text.OnLine([]byte(truncate(name))) }
