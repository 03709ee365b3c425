package report

import (
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// label returns a system's name for readers. It adds LedgerKV's engine to the names that lack it, which flags and saved
// reports depend on.
func label(system string) string {
	switch strings.TrimPrefix(system, "baseline-") {
	case "ledgerkv", "ledgerkv-voters", "ledgerkv-spares":
		return system + " (B-tree)"
	}
	return system
}

// nameOf returns a system's label with any caveat that readers must see.
func nameOf(s load.Info) string {
	if !s.Durable {
		return label(s.Name) + " (not flushed)"
	}
	return label(s.Name)
}

// subjects returns the systems that the report is about: the first, and those of its family that are no variants.
func (r *Report) subjects() (names []string) {
	for i, s := range r.Systems {
		if i == 0 || (s.Kin() == r.Systems[0].Kin() && !s.Variant) {
			names = append(names, s.Name)
		}
	}
	return names
}
